"""Prints, as JSON, the file from which each of "names" would be imported. It runs none of them.

It also prints the search path, and the version of each installed package.
The first argument has "names" and "searchesDirectory", which is true for "python -m", as JSON.
"""
import sys

# "python -c" searches the current directory first, where a project's module could hide a standard one.
del sys.path[0]

import json
import os
import sysconfig

settings = json.loads(sys.argv[1])
standard_library = os.path.realpath(sysconfig.get_path("stdlib"))


def is_within(parent, path):
    return os.path.join(os.path.realpath(path), "").startswith(os.path.join(parent, ""))


def find_spec(name, path):
    specs = (finder.find_spec(name, path) for finder in sys.meta_path if hasattr(finder, "find_spec"))
    return next((spec for spec in specs if spec), None)


def find_origin(name):
    parts, path = name.split("."), None
    for count in range(1, len(parts) + 1):
        spec = find_spec(".".join(parts[:count]), path)
        if spec is None:
            return None
        path = list(spec.submodule_search_locations or [])
        # Finders expect the parent package to be loaded, so an empty module stands in for it.
        sys.modules.setdefault(spec.name, type(sys)(spec.name)).__dict__.setdefault("__path__", path)
    return spec.origin if spec.has_location else None


def is_standard(origin):
    return is_within(standard_library, origin) and "-packages/" not in origin


def installed_versions():
    try:
        from importlib import metadata
    except ImportError:  # Python 3.7 and earlier
        return []
    packages = [{"name": each.metadata["Name"], "version": each.version} for each in metadata.distributions()]
    return [each for each in packages if each["name"] and each["version"]]


installed = installed_versions()
if settings["searchesDirectory"]:
    sys.path.insert(0, os.getcwd())
origins = {}
for name in settings["names"]:
    try:
        origin = find_origin(name)
    except Exception:
        continue
    if origin and not is_standard(origin):
        origins[name] = os.path.realpath(origin)
search_path = [os.path.realpath(each) for each in sys.path if os.path.isdir(each)]
is_virtual = sys.prefix != sys.base_prefix
print(json.dumps({"origins": origins, "path": search_path, "installed": installed, "isVirtual": is_virtual}))
