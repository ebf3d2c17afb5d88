"""Creates the virtual environment "overlay", which sees this interpreter's packages.

Their path files and editable finders are copied, with "checkout" replaced by "worktree".
The first argument has these three paths, as JSON.
"""
import sys

# "python -c" searches the current directory first, where a project's module could hide a standard one.
del sys.path[0]

import glob
import json
import os
import re
import shlex
import site
import venv
from importlib import metadata

settings = json.loads(sys.argv[1])
overlay, checkout, worktree = settings["overlay"], settings["checkout"], settings["worktree"]
overlay_python = overlay + "/bin/python"

# The checkout's path, but not the start of a longer name: "/src/app" in "/src/app/lib", but not in "/src/app-2".
CHECKOUT_PATH = re.compile(r"(?<![\w.-])" + re.escape(checkout) + r"(?![\w.-])")
# The module and function of an entry point, as in "pytest:console_main".
ENTRY_POINT = re.compile(r"([\w.]+)\s*:\s*([\w.]+)")
# The first line of a Python script, as in "#!/usr/bin/python3".
PYTHON_SHEBANG = re.compile("#!.*python")
MAX_SCRIPT_BYTES = 1e6

# Both sh and Python can run this. A plain "#!" line could not hold a long path, or one with spaces.
CONSOLE_SCRIPT = """#!/bin/sh
'''exec' {python} "$0" "$@"
' '''
import importlib, sys
if __name__ == '__main__':
    sys.exit(importlib.import_module({module!r}).{function}())
"""


def read(path):
    with open(path, encoding="utf-8", errors="surrogateescape") as file:
        return file.read()


def write_unless_present(path, text):
    if not os.path.lexists(path):
        with open(path, "w", encoding="utf-8", errors="surrogateescape") as file:
            file.write(text)
        os.chmod(path, 0o755)


def relocate(text):
    return CHECKOUT_PATH.sub(lambda _: worktree, text)


def relocate_path_line(directory, line):
    """A line of a .pth file is a comment, an import statement, or a path from that file's directory."""
    if not line.strip() or line.startswith(("#", "import ", "import\t")):
        return relocate(line)
    return relocate(os.path.realpath(os.path.join(directory, line.rstrip())))


def package_directories():
    """Homebrew's sitecustomize puts other names for these directories on the search path, so links are followed."""
    known = [os.path.realpath(path) for path in site.getsitepackages() + [site.getusersitepackages()]]
    return [
        path
        for path in sys.path
        if os.path.isdir(path) and (os.path.realpath(path) in known or os.path.basename(path) == "site-packages")
    ]


def copy_path_files(directory, own_packages):
    for name in os.listdir(directory):
        path = os.path.join(directory, name)
        if not os.access(path, os.R_OK) or not os.path.isfile(path):
            continue
        if name.endswith(".pth"):
            lines = [relocate_path_line(directory, line) + "\n" for line in read(path).splitlines()]
            write_unless_present(own_packages + "/" + name, "".join(lines))
        elif name.startswith("_") and name.endswith(".py") and checkout in read(path):
            write_unless_present(own_packages + "/" + name, relocate(read(path)))


def write_console_scripts():
    """The user's own scripts, such as pytest, would start the user's interpreter."""
    for distribution in metadata.distributions():
        for entry in distribution.entry_points:
            target = ENTRY_POINT.match(entry.value)
            if entry.group == "console_scripts" and target and "/" not in entry.name:
                script = CONSOLE_SCRIPT.format(python=shlex.quote(overlay_python), module=target[1], function=target[2])
                write_unless_present(overlay + "/bin/" + entry.name, script)


def copy_other_programs():
    for path in glob.glob(glob.escape(sys.prefix) + "/bin/*"):
        own = overlay + "/bin/" + os.path.basename(path)
        if os.path.isfile(path) and os.path.getsize(path) < MAX_SCRIPT_BYTES and PYTHON_SHEBANG.match(read(path)):
            write_unless_present(own, "#!" + overlay_python + "\n" + relocate(read(path)))
        elif os.path.isfile(path) and os.access(path, os.X_OK):
            # An installer that upgrades this program would write through a link, into the user's environment.
            write_unless_present(own, "#!/bin/sh\nexec " + shlex.quote(path) + ' "$@"\n')


directories = package_directories()
venv.EnvBuilder(symlinks=True).create(overlay)
own_packages = glob.glob(glob.escape(overlay) + "/lib/*/site-packages")[0]
write_unless_present(own_packages + "/00-cotal-packages.pth", "\n".join(directories) + "\n")
for directory in directories:
    copy_path_files(directory, own_packages)
write_console_scripts()
is_virtual_environment = sys.prefix != sys.base_prefix
if is_virtual_environment:
    copy_other_programs()
