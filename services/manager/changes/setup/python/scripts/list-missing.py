"""Prints, as JSON, the requirements of the project in the current directory of which no version is installed."""
import sys

# "python -c" searches the current directory first, where a project's module could hide a standard one.
del sys.path[0]

import configparser
import glob
import json
import re
from importlib import metadata

TEST_GROUPS = ("test", "tests", "testing", "dev")
# Splits "requirements/dev-base.txt" into its words.
FILE_NAME_SEPARATOR = re.compile(r"[-_./]")
# What follows the requirement in "six==1.16.0 --hash=..." or "six  # comment".
LINE_ENDING = re.compile(r"\s(#|--|\\).*")
# The name in "six", "six>=1" or "six[extra]". It does not match an option or a path.
REQUIREMENT_NAME = re.compile(r"(\w[\w.-]*)\s*($|[\[(<>=!~;@])")
# "Typing_Extensions" and "typing-extensions" are one package.
NAME_SEPARATORS = re.compile(r"[-_.]+")


def normalise(name):
    return NAME_SEPARATORS.sub("-", name or "").lower()


def read_pyproject():
    try:
        import tomllib

        with open("pyproject.toml", "rb") as file:
            return tomllib.load(file)
    except (ImportError, OSError, ValueError):
        return {}


def from_requirement_files():
    for path in sorted(glob.glob("*requirements*.txt") + glob.glob("requirements/*.txt")):
        if set(FILE_NAME_SEPARATOR.split(path)) <= {"requirements", "txt", "base", *TEST_GROUPS}:
            with open(path, errors="replace") as file:
                yield from (LINE_ENDING.sub("", line) for line in file)


def from_pyproject(pyproject):
    project = pyproject.get("project", {})
    yield from project.get("dependencies", [])
    for groups in (project.get("optional-dependencies", {}), pyproject.get("dependency-groups", {})):
        for name in TEST_GROUPS:
            yield from (each for each in groups.get(name, []) if isinstance(each, str))


def from_setup_cfg():
    config = configparser.ConfigParser(interpolation=None, strict=False)
    config.read("setup.cfg")
    return config.get("options", "install_requires", fallback="").splitlines()


def applies_here(requirement):
    """Evaluates a marker, as in "colorama; os_name == 'nt'". Without one, or a library to read it, the answer is yes."""
    for module in ("packaging", "pip._vendor.packaging"):
        try:
            markers = __import__(module + ".markers", fromlist=["Marker"])
            return markers.Marker(requirement.split(";")[1]).evaluate()
        except Exception:
            pass
    return True


pyproject = read_pyproject()
present = {normalise(each.metadata["Name"]) for each in metadata.distributions()}
present.add(normalise(pyproject.get("project", {}).get("name")))
missing = set()
for line in [*from_requirement_files(), *from_pyproject(pyproject), *from_setup_cfg()]:
    requirement = line.strip()
    name = REQUIREMENT_NAME.match(requirement)
    if name and normalise(name[1]) not in present and applies_here(requirement):
        missing.add(requirement)
print(json.dumps(sorted(missing)))
