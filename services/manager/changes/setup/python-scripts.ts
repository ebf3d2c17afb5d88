/** The programs that inspect and extend a Python environment. Each takes its settings as JSON in its first argument. */

const PRELUDE = String.raw`
import sys
del sys.path[0]
import json, os, re
settings = json.loads(sys.argv[1])
def within(parent, path):
    return os.path.join(os.path.realpath(path), "").startswith(os.path.join(parent, ""))
`;

/**
 * Creates the virtual environment `overlay`, which sees this interpreter's packages. Their path files and editable
 * finders are copied, with the checkout replaced by the worktree.
 */
export const CREATE_OVERLAY = String.raw`${PRELUDE}
import glob, shlex, site, venv
from importlib import metadata
overlay, checkout, worktree = settings["overlay"], settings["checkout"], settings["worktree"]
known = site.getsitepackages() + [site.getusersitepackages()]
sites = [path for path in sys.path if path in known]
venv.EnvBuilder(symlinks=True).create(overlay)
own = glob.glob(glob.escape(overlay) + "/lib/*/site-packages")[0]

def read(path):
    with open(path, encoding="utf-8", errors="surrogateescape") as file:
        return file.read()
def write(path, text):
    if not os.path.lexists(path):
        with open(path, "w", encoding="utf-8", errors="surrogateescape") as file:
            file.write(text)
        os.chmod(path, 0o755)
def relocate(text):
    return re.sub(r"(?<![\w.-])" + re.escape(checkout) + r"(?![\w.-])", lambda _: worktree, text)
def relocate_line(directory, line):
    if not line.strip() or line.startswith(("#", "import ", "import\t")):
        return relocate(line)
    return relocate(os.path.realpath(os.path.join(directory, line.rstrip())))

write(own + "/00-cotal-packages.pth", "\n".join(sites) + "\n")
for directory in sites:
    for name in os.listdir(directory):
        path = os.path.join(directory, name)
        if not os.access(path, os.R_OK) or not os.path.isfile(path):
            continue
        if name.endswith(".pth"):
            write(own + "/" + name, "".join(relocate_line(directory, line) + "\n" for line in read(path).splitlines()))
        elif name.startswith("_") and name.endswith(".py") and checkout in read(path):
            write(own + "/" + name, relocate(read(path)))

start = "#!/bin/sh\n'''exec' " + shlex.quote(overlay + "/bin/python") + ' "$0" "$@"\n' + "' '''\n"
for distribution in metadata.distributions():
    for entry in distribution.entry_points:
        target = re.match(r"([\w.]+)\s*:\s*([\w.]+)", entry.value)
        if entry.group == "console_scripts" and target and "/" not in entry.name:
            call = "import importlib, sys\nif __name__ == '__main__':\n    sys.exit(importlib.import_module(%r).%s())\n"
            write(overlay + "/bin/" + entry.name, start + call % target.groups())
if sys.prefix != sys.base_prefix:
    for path in glob.glob(glob.escape(sys.prefix) + "/bin/*"):
        if os.path.isfile(path) and os.path.getsize(path) < 1e6 and re.match("#!.*python", read(path)):
            write(overlay + "/bin/" + os.path.basename(path), "#!" + overlay + "/bin/python\n" + relocate(read(path)))
        elif not os.path.lexists(overlay + "/bin/" + os.path.basename(path)):
            os.symlink(path, overlay + "/bin/" + os.path.basename(path))
`;

/** Puts the directories `roots` before this virtual environment's packages, but after the standard library. */
export const PUT_SOURCE_FIRST = String.raw`${PRELUDE}
import sysconfig
own = sysconfig.get_path("purelib")
if sys.prefix == sys.base_prefix or not within(settings["environment"], own):
    sys.exit(sys.executable + " does not use the virtual environment " + settings["environment"])
line = "import sys; i = (sys.path + [%a]).index(%a); sys.path[i:i] = %a\n" % (own, own, settings["roots"])
with open(own + "/00-cotal-source.pth", "w") as file:
    file.write(line)
`;

/** Prints, as JSON, the requirements of the project and its tests of which no version is installed. */
export const LIST_MISSING = String.raw`${PRELUDE}
import configparser, glob
from importlib import metadata
TESTS = ("test", "tests", "testing", "dev")
wanted, project = [], {}
for path in sorted(glob.glob("*requirements*.txt") + glob.glob("requirements/*.txt")):
    if set(re.split(r"[-_./]", path)) <= {"requirements", "txt", "base", *TESTS}:
        wanted += [re.sub(r"\s(#|--|\\).*", "", line) for line in open(path, errors="replace")]
try:
    import tomllib
    with open("pyproject.toml", "rb") as file:
        manifest = tomllib.load(file)
    project = manifest.get("project", {})
    wanted += project.get("dependencies", [])
    for groups in (project.get("optional-dependencies", {}), manifest.get("dependency-groups", {})):
        wanted += [each for name in TESTS for each in groups.get(name, []) if isinstance(each, str)]
except (ImportError, OSError, ValueError):
    pass
config = configparser.ConfigParser(interpolation=None, strict=False)
config.read("setup.cfg")
wanted += config.get("options", "install_requires", fallback="").splitlines()

def normal(name):
    return re.sub(r"[-_.]+", "-", name or "").lower()
def applies(requirement):
    for module in ("packaging", "pip._vendor.packaging"):
        try:
            return __import__(module + ".markers", fromlist=["Marker"]).Marker(requirement.split(";")[1]).evaluate()
        except Exception:
            pass
    return True
present = {normal(each.metadata["Name"]) for each in metadata.distributions()} | {normal(project.get("name"))}
names = [(re.match(r"(\w[\w.-]*)\s*($|[\[(<>=!~;@])", each.strip()), each.strip()) for each in wanted]
print(json.dumps(sorted({each for name, each in names if name and normal(name[1]) not in present and applies(each)})))
`;

/** Prints, as JSON, the search path and the file from which each of `names` would be imported. It runs none of them. */
export const LOCATE_MODULES = String.raw`${PRELUDE}
import importlib.machinery, sysconfig
if settings["searchesDirectory"]:
    sys.path.insert(0, os.getcwd())
def find(name):
    parts, path = name.split("."), None
    for count in range(1, len(parts) + 1):
        specs = (finder.find_spec(".".join(parts[:count]), path) for finder in sys.meta_path if hasattr(finder, "find_spec"))
        spec = next((each for each in specs if each), None)
        if spec is None:
            return None
        path = list(spec.submodule_search_locations or [])
        sys.modules.setdefault(spec.name, type(sys)(spec.name)).__dict__.setdefault("__path__", path)
    return spec.origin if spec.has_location else None
origins = {}
for name in settings["names"]:
    try:
        origin = find(name)
    except Exception:
        continue
    is_standard = origin and within(os.path.realpath(sysconfig.get_path("stdlib")), origin) and "-packages/" not in origin
    if origin and not is_standard:
        origins[name] = os.path.realpath(origin)
print(json.dumps({"origins": origins, "path": [os.path.realpath(each) for each in sys.path if os.path.isdir(each)]}))
`;
