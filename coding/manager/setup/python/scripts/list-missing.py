"""Prints, as JSON, the requirements of the project in the current directory that the installed packages do not meet.

They are in "missing". "sources" has the options of the requirement files that say where packages come from.
"""
import sys

# "python -c" searches the current directory first, where a project's module could hide a standard one.
del sys.path[0]

import configparser
import glob
import json
import os
import re
from importlib import metadata

TEST_GROUPS = ("test", "tests", "testing", "dev")
# Splits "requirements/dev-base.txt" into its words.
FILE_NAME_SEPARATOR = re.compile(r"[-_./]")
# What follows the requirement in "six==1.16.0 --hash=..." or "six  # comment".
LINE_ENDING = re.compile(r"\s(#|--|\\).*")
# The name in "six", "six>=1" or "six[extra]". It does not match an option or a path.
REQUIREMENT_NAME = re.compile(r"(\w[\w.-]*)\s*($|[\[(<>=!~;@])")
# An included file, as in "-r base.txt".
INCLUDE = re.compile(r"(?:-r|--requirement)[\s=]*(\S+)")
# Such as "--index-url https://example.com/simple" or "--no-index".
SOURCE = re.compile(r"(-[if]|--(?:index-url|extra-index-url|find-links|trusted-host|no-index))[\s=]*(\S*)")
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


def read_requirements(path, seen, sources):
    if os.path.realpath(path) in seen or not os.path.isfile(path):
        return
    seen.add(os.path.realpath(path))
    with open(path, "rb") as file:
        content = file.read()
    # PowerShell writes the output of "pip freeze" as UTF-16.
    encoding = "utf-16" if content[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig"
    for line in content.decode(encoding, "replace").splitlines():
        include, source = INCLUDE.match(line.strip()), SOURCE.match(line.strip())
        if include:
            yield from read_requirements(os.path.join(os.path.dirname(path), include[1]), seen, sources)
        elif source:
            beside = os.path.join(os.path.dirname(path), source[2])
            value = os.path.relpath(beside) if source[2] and os.path.exists(beside) else source[2]
            sources.append(source[1] + " " + value)
        else:
            yield LINE_ENDING.sub("", line)


def from_requirement_files(sources):
    seen = set()
    for path in sorted(glob.glob("*requirements*.txt") + glob.glob("requirements/*.txt")):
        if set(FILE_NAME_SEPARATOR.split(path)) <= {"requirements", "txt", "base", *TEST_GROUPS}:
            yield from read_requirements(path, seen, sources)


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


def allows(requirement, version):
    """Without a library to read the requirement, any version will do."""
    for module in ("packaging", "pip._vendor.packaging"):
        try:
            requirements = __import__(module + ".requirements", fromlist=["Requirement"])
            return requirements.Requirement(requirement).specifier.contains(version, prereleases=True)
        except Exception:
            pass
    return True


pyproject = read_pyproject()
own_name = normalise(pyproject.get("project", {}).get("name"))
# Of several versions, Python imports the first.
versions = {normalise(each.metadata["Name"]): each.version for each in reversed(list(metadata.distributions()))}
missing, sources = set(), []
for line in [*from_requirement_files(sources), *from_pyproject(pyproject), *from_setup_cfg()]:
    requirement = line.strip()
    match = REQUIREMENT_NAME.match(requirement)
    if not match or normalise(match[1]) == own_name or not applies_here(requirement):
        continue
    version = versions.get(normalise(match[1]))
    if version is None or not allows(requirement, version):
        missing.add(requirement)
print(json.dumps({"missing": sorted(missing), "sources": sources}))
