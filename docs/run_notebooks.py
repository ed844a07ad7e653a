"""Run the notebooks and save their output: `python docs/run_notebooks.py`."""

import os
import tempfile
from pathlib import Path
from typing import Final

import nbformat
from nbclient import NotebookClient

NOTEBOOKS: Final = Path(__file__).parents[1] / "notebooks"


def is_result(output: nbformat.NotebookNode) -> bool:
    """Return false for logs, and for the blank displays that rich sends to Jupyter."""
    return output.get("name") != "stderr" and output.get("data", {}).get("text/plain") != ""


def refresh(path: Path, folder: str) -> None:
    """Run a notebook in a folder. Save its results, without logs and details of the machine."""
    notebook = nbformat.read(path, as_version=4)
    metadata = dict(notebook.metadata)
    resources = {"metadata": {"path": folder}}
    client = NotebookClient(notebook, timeout=600, record_timing=False, resources=resources)
    client.execute(env=os.environ | {"TMPDIR": folder, "TZ": "UTC", "CLWL_LAKE": ""})
    notebook.metadata = metadata
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.outputs = [x for x in cell.outputs if is_result(x)]
    nbformat.write(notebook, path)


if __name__ == "__main__":
    for notebook_path in sorted(NOTEBOOKS.glob("*.ipynb")):
        with tempfile.TemporaryDirectory() as scratch:
            refresh(notebook_path, scratch)
