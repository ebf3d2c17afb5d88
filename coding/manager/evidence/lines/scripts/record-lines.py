"""Records which changed statements and branches run in this Python process. It is loaded as "sitecustomize", or by a .pth file.

A changed module is compiled with a probe at each such part. From Python 3.12, sys.monitoring reports the statements that
start a line, so these need no probe. coverage.py would not do: most projects lack it, it does not see within a line, and a
killed process loses its data.

The folder above this file has its settings (`PythonSettings`), and the file to which it appends events (`Event`).
"""
import sys

OWN_FOLDER = __file__.rpartition("/")[0]
FOLDER = OWN_FOLDER.rpartition("/")[0]
RECORDER = "__cotal_recorder__"
# Tools 3 and 4 are not reserved for debuggers, coverage or profilers.
MONITORING_TOOL = 4


class Recorder:
    def __init__(self):
        import builtins
        import json
        import os

        # Tests replace such functions, so the originals are stored.
        self.dumps, self.write, self.open, self.realpath = json.dumps, os.write, builtins.open, os.path.realpath
        self.open_descriptor, self.close, self.append_flags = os.open, os.close, os.O_WRONLY | os.O_APPEND | os.O_CREAT
        with open(FOLDER + "/python.json", encoding="utf-8") as file:
            settings = json.load(file)
        self.root = os.path.realpath(settings["checkout"]) + "/"
        self.watched = set(settings["watched"])
        self.names = {path.rpartition("/")[2] for path in self.watched}
        self.changed = {path: set(lines) for path, lines in settings["changedLines"].items()}
        self.unwritten = []
        self.builtins = builtins
        self.syntax = None
        # With monitoring: the path and the part that each line of a loaded file shows to have run, by the file name in its code.
        self.monitored = {}
        # With probes: the code objects that have them.
        self.probed = []
        self.has_monitoring = hasattr(sys, "monitoring")
        setattr(builtins, RECORDER, self)

    def report(self, **event):
        """Opens the file each time, because a program may close descriptors that it does not know."""
        self.unwritten.append(self.dumps(event) + "\n")
        self.write_pending()

    def write_pending(self):
        """A test may replace the file system for a while, so an event that cannot be written waits for the next one."""
        pending, self.unwritten = self.unwritten, []
        try:
            descriptor = self.open_descriptor(FOLDER + "/events", self.append_flags, 0o666)
            self.write(descriptor, "".join(pending).encode())
            self.close(descriptor)
        except OSError:
            self.unwritten.extend(pending)

    def watched_path(self, file_name):
        if file_name.rpartition("/")[2] not in self.names:
            return None
        real = self.realpath(file_name)
        path = real[len(self.root) :]
        return path if real.startswith(self.root) and path in self.watched else None

    def load_syntax(self):
        """Most processes load no changed file, so they do not need this module."""
        if self.syntax is None:
            module = type(sys)("cotal_parts")
            with self.open(FOLDER + "/python-parts.py", "rb") as file:
                exec(compile(file.read(), file.name, "exec", dont_inherit=True), vars(module))
            self.syntax = module
        return self.syntax

    def parse(self, path):
        import ast
        import warnings

        with self.open(self.root + path, "rb") as file:
            source = file.read()
        # The program's own import shows the warnings.
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            tree = ast.parse(source, self.root + path)
        parts = self.load_syntax().changed_parts(tree, source, self.changed[path])
        self.report(kind="watched", path=path, parts=[{"id": part.id, "lines": part.lines} for part in parts])
        return tree, parts

    def on_audit(self, event, arguments):
        if event == "exec":
            self.on_code(arguments[0])
        elif event == "subprocess.Popen" and __name__ == "sitecustomize":
            program, _, _, environment = arguments
            is_python = "python" in str(program).rpartition("/")[2]
            if is_python and environment is not None and OWN_FOLDER not in str(environment.get("PYTHONPATH")):
                self.report(kind="unobserved", language="python")

    def on_code(self, code):
        path = self.watched_path(getattr(code, "co_filename", ""))
        if path is None:
            return
        self.report(kind="loaded", path=path)
        if path not in self.changed or any(code is each for each in self.probed):
            return
        # A script, or a module that another tool compiled, has no probes.
        try:
            _, parts = self.parse(path)
            for part in self.monitor(code.co_filename, path, parts):
                self.report(kind="missed", path=path, id=part.id)
        except Exception:
            self.report(kind="missed", path=path)

    def monitor(self, file_name, path, parts):
        """Watches the parts that sys.monitoring can report, and returns the others."""
        if not self.has_monitoring:
            return parts
        monitoring = sys.monitoring
        if not self.monitored:
            if monitoring.get_tool(MONITORING_TOOL) is not None:
                return parts
            monitoring.use_tool_id(MONITORING_TOOL, "cotal")
            monitoring.register_callback(MONITORING_TOOL, monitoring.events.LINE, self.on_line)
            monitoring.set_events(MONITORING_TOOL, monitoring.events.LINE)
        self.monitored[file_name] = {line: (path, part.id) for part in parts for line in part.proving_lines}
        return [part for part in parts if not part.proving_lines]

    def on_line(self, code, line, disable=getattr(getattr(sys, "monitoring", None), "DISABLE", None)):
        found = self.monitored.get(code.co_filename, {}).get(line)
        if found is not None:
            self.report(kind="ran", path=found[0], id=found[1])
        return disable

    def define_probe(self, path, part):
        """Returns the name of a new built-in function, which becomes None when it is first called."""
        name = "__cotal_%d_%s__" % (list(self.changed).index(path), part.id)

        def probe():
            setattr(self.builtins, name, None)
            self.report(kind="ran", path=path, id=part.id)

        setattr(self.builtins, name, probe)
        return name

    def compile_with_probes(self, file_name, path):
        """Returns None if the file needs no probes."""
        tree, parts = self.parse(path)
        probes = [(part, self.define_probe(path, part)) for part in self.monitor(file_name, path, parts)]
        if not probes:
            return None
        self.load_syntax().insert_probes(tree, probes)
        code = compile(tree, file_name, "exec", dont_inherit=True)
        self.probed.append(code)
        return code

    def add_probes_on_import(self):
        from importlib.machinery import SourceFileLoader

        original = SourceFileLoader.get_code

        def get_code(loader, name):
            path = self.watched_path(str(loader.path))
            # A subclass may change the code too.
            if path not in self.changed or type(loader) is not SourceFileLoader:
                return original(loader, name)
            return self.compile_with_probes(str(loader.path), path) or original(loader, name)

        SourceFileLoader.get_code = get_code

    def start(self):
        import atexit

        self.add_probes_on_import()
        sys.addaudithook(self.on_audit)
        atexit.register(self.write_pending)


def load_hidden_sitecustomize():
    """This file hides any other module of the same name, such as Debian's."""
    own = sys.modules.pop("sitecustomize")
    sys.path[:] = [entry for entry in sys.path if entry != OWN_FOLDER]
    try:
        import sitecustomize
    except ImportError:
        sys.modules["sitecustomize"] = own


if sys.version_info >= (3, 8) and not hasattr(sys.modules["builtins"], RECORDER):
    Recorder().start()
if __name__ == "sitecustomize":
    load_hidden_sitecustomize()
