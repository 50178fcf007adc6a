"""The benchmarks are scripts: their modules are found the way a script in their folder finds them."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "benchmarks"))
