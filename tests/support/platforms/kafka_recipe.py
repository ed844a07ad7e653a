"""The recipe for puts of Kafka's topics, as the documentation has it."""

import re
from pathlib import Path
from typing import Final

PAGE: Final = Path(__file__).parents[3] / "docs" / "how-to" / "load-messages.md"
PROGRAM: Final = Path(__file__).parents[3] / "conf" / "platforms" / "from_kafka.py"


def recipe() -> tuple[str, str]:
    """The program of the page, and the packages that its command names."""
    text = PAGE.read_text(encoding="utf-8")
    packages = re.search(r"--packages (\S+?)\\\n(\S+) ", text)
    assert packages is not None
    return PROGRAM.read_text(encoding="utf-8"), f"{packages[1]}{packages[2]}"
