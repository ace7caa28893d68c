"""Check the library's timers against testdata/timers.json, whose path is the argument, and that the table explains each difference."""

import ast
import importlib
import json
import sys
from pathlib import Path

import doozer


def numbers_in(value: object) -> list[float]:
    """Return the numbers of a timer, which is a number or a collection of numbers. Return an empty list for any other value."""
    parts = list(value.values()) if isinstance(value, dict) else list(value) if isinstance(value, (list, tuple)) else [value]
    numbers: list[float] = [part for part in parts if isinstance(part, (int, float))]
    return numbers if len(numbers) == len(parts) else []


def find_constants() -> dict[str, list[float]]:
    """Return the numeric constants of all modules, by their names in the table."""
    found = {}
    for path in Path(doozer.__file__).parent.glob("_[a-z]*.py"):
        module, prefix = importlib.import_module(f"doozer.{path.stem}"), "" if path.stem == "_timeouts" else f"{path.stem}."
        for statement in ast.parse(path.read_text(encoding="utf-8")).body:
            targets = statement.targets if isinstance(statement, ast.Assign) else [statement.target] if isinstance(statement, ast.AnnAssign) else []
            for name in (node.id for target in targets for node in ast.walk(target) if isinstance(node, ast.Name)):
                if name.isupper() and name != "_CLOCK" and (numbers := numbers_in(getattr(module, name))):  # _CLOCK exists only on some systems
                    found[prefix + name] = numbers
    return found


table = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
constants = find_constants()
for row in table["timers"]:
    for name, value in row["python"].items():
        assert constants.pop(name, None) == numbers_in(value), f"{name} is missing, is listed twice, or is not {value}"
    in_python = [round(1000 * number, 6) for value in row["python"].values() for number in numbers_in(value)]
    in_typescript = [number for value in row["typescript"].values() for number in numbers_in(value)]
    assert row["reason"], row
    assert (in_python != in_typescript) == ("difference" in row), f"a row has a difference exactly if its values differ: {row}"
unlisted = constants.keys() ^ set(table["not_timers"]["python"])
assert not unlisted, f"add these constants to timers or not_timers, or remove them from not_timers: {sorted(unlisted)}"
print("all is well")
