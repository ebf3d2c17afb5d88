"""Puts the directories "roots" before the packages of the virtual "environment", but after the standard library.

The first argument has both settings, as JSON.
"""
import sys

# "python -c" searches the current directory first, where a project's module could hide a standard one.
del sys.path[0]

import json
import os
import sysconfig

settings = json.loads(sys.argv[1])


def is_within(parent, path):
    return os.path.join(os.path.realpath(path), "").startswith(os.path.join(parent, ""))


packages = sysconfig.get_path("purelib")
if sys.prefix == sys.base_prefix or not is_within(settings["environment"], packages):
    sys.exit(sys.executable + " does not use the virtual environment " + settings["environment"])

# At each start, Python runs the lines of a .pth file that begin with "import".
line = "import sys; i = (sys.path + [%a]).index(%a); sys.path[i:i] = %a\n" % (packages, packages, settings["roots"])
with open(packages + "/00-cotal-source.pth", "w") as file:
    file.write(line)
