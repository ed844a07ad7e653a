"""Take the slim distribution's metadata and files from the main `pyproject.toml`."""

import tomllib
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface
from packaging.requirements import Requirement

ROOT = Path(__file__).resolve().parents[1]
MAIN = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))


class Metadata(MetadataHookInterface):
    """The main distribution's metadata, without the libraries in `leave-out`, and with `add`."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Fill in the dynamic fields."""
        project = MAIN["project"]
        metadata.update({x: project[x] for x in metadata["dynamic"]})
        metadata["dependencies"] = [
            x
            for x in project["dependencies"]
            if Requirement(x).name not in self.config["leave-out"]
        ]
        metadata["dependencies"] += self.config["add"]
        metadata["optional-dependencies"] = {
            x: project["optional-dependencies"][x] for x in self.config["extras"]
        }


class Files(BuildHookInterface):
    """The main wheel's files."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:  # noqa: ARG002
        """Add them to the wheel."""
        wheel = MAIN["tool"]["hatch"]["build"]["targets"]["wheel"]
        files = {x: x for x in wheel["packages"]} | wheel["force-include"]
        files["LICENSE"] = "clwl_spark/LICENSE"
        build_data["force_include"].update({str(ROOT / x): y for x, y in files.items()})
