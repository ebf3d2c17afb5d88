"""Records which changed statements run in this Python process. It is loaded as "sitecustomize", or by a .pth file.

coverage.py would not do: most projects lack it, it pauses while the project's own coverage runs, and a killed process
loses its data. From Python 3.12, this uses sys.monitoring. Earlier versions have only one trace function, which is slow
and may be the project's, so there each changed statement is compiled with a probe before it.

The folder above this file has its settings (`PythonSettings`), and the file to which it appends events (`Event`).
"""
import sys

OWN_FOLDER = __file__.rpartition("/")[0]
FOLDER = OWN_FOLDER.rpartition("/")[0]
PROBES = "__cotal_statements__"
# Tools 3 and 4 are not reserved for debuggers, coverage or profilers.
MONITORING_TOOL = 4


def changed_statements(tree, source, changed):
    """Yields each statement that has changed lines: its list, itself, all its own lines, and the changed ones."""
    import ast

    declarations = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.Global, ast.Nonlocal, ast.Pass)
    texts = source.split(b"\n")

    def does_nothing(node, parent):
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            return isinstance(parent, ast.Module) or "TYPE_CHECKING" in ast.dump(getattr(parent, "test", node))
        is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        is_annotation = isinstance(node, ast.AnnAssign) and node.value is None
        is_try = hasattr(node, "finalbody")
        return is_docstring or is_annotation or is_try or isinstance(node, declarations)

    def last_own_line(node):
        """The statements inside "if" or "with" count for themselves."""
        if not hasattr(node, "body") and not hasattr(node, "cases"):
            return node.end_lineno
        header = [part for part in ast.iter_child_nodes(node) if isinstance(part, (ast.expr, ast.withitem))]
        return max(getattr(inner, "end_lineno", 0) for part in header for inner in ast.walk(part))

    def has_code(line):
        text = texts[line - 1].strip(b" \t\r()[]{},:")
        return text != b"" and not text.startswith(b"#")

    for parent in list(ast.walk(tree)):
        for field in ("body", "orelse", "finalbody"):
            block = getattr(parent, field, None)
            for node in list(block) if isinstance(block, list) else []:
                if does_nothing(node, parent):
                    continue
                own = range(node.lineno, last_own_line(node) + 1)
                lines = tuple(line for line in own if line in changed and has_code(line))
                if lines:
                    yield block, node, own, lines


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
        # With monitoring: the changed lines that each line of a loaded file stands for, by the file name in its code.
        self.monitored = {}
        # With probes: the code objects that have them.
        self.probed = []
        self.has_monitoring = hasattr(sys, "monitoring")
        setattr(builtins, PROBES, Probes(self))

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

    def parse(self, path):
        import ast
        import warnings

        with self.open(self.root + path, "rb") as file:
            source = file.read()
        # The program's own import shows the warnings.
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            tree = ast.parse(source, self.root + path)
        statements = list(changed_statements(tree, source, self.changed[path]))
        self.report(kind="watched", path=path, lines=[line for *_, lines in statements for line in lines])
        return tree, statements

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
        try:
            _, statements = self.parse(path)
            if self.has_monitoring:
                return self.monitor(code.co_filename, path, statements)
        except Exception:
            pass
        # A script, or a module that another tool compiled, has no probes.
        self.report(kind="missed", path=path)

    def monitor(self, file_name, path, statements):
        monitoring = sys.monitoring
        if not self.monitored:
            monitoring.use_tool_id(MONITORING_TOOL, "cotal")
            monitoring.register_callback(MONITORING_TOOL, monitoring.events.LINE, self.on_line)
            monitoring.set_events(MONITORING_TOOL, monitoring.events.LINE)
        self.monitored[file_name] = {line: (path, lines) for _, _, own, lines in statements for line in own}

    def on_line(self, code, line, disable=getattr(getattr(sys, "monitoring", None), "DISABLE", None)):
        found = self.monitored.get(code.co_filename, {}).get(line)
        if found is not None:
            self.report(kind="ran", path=found[0], lines=found[1])
        return disable

    def compile_with_probes(self, file_name, path):
        import ast

        tree, statements = self.parse(path)
        for block, node, _, lines in statements:
            probe = ast.parse("%s[%r]" % (PROBES, (path, lines))).body[0]
            # The project's own coverage and tracebacks must see no other lines than before.
            for part in ast.walk(probe):
                part.lineno = part.end_lineno = node.lineno
                part.col_offset = part.end_col_offset = node.col_offset
            block.insert(block.index(node), probe)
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
            return self.compile_with_probes(str(loader.path), path)

        SourceFileLoader.get_code = get_code

    def start(self):
        import atexit

        if not self.has_monitoring:
            self.add_probes_on_import()
        sys.addaudithook(self.on_audit)
        atexit.register(self.write_pending)


class Probes(dict):
    """A probe looks up its statement here. Only the first look-up runs Python code."""

    def __init__(self, recorder):
        self.recorder = recorder

    def __missing__(self, key):
        self[key] = None
        self.recorder.report(kind="ran", path=key[0], lines=key[1])


def load_hidden_sitecustomize():
    """This file hides any other module of the same name, such as Debian's."""
    own = sys.modules.pop("sitecustomize")
    sys.path[:] = [entry for entry in sys.path if entry != OWN_FOLDER]
    try:
        import sitecustomize
    except ImportError:
        sys.modules["sitecustomize"] = own


if sys.version_info >= (3, 8) and not hasattr(sys.modules["builtins"], PROBES):
    Recorder().start()
if __name__ == "sitecustomize":
    load_hidden_sitecustomize()
