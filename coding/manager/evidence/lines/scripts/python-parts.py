"""Divides a Python file into parts that run or do not run as a whole, and inserts probes for `record-lines.py`.

A part is a statement, or an expression with a condition of its own, such as the right side of "and". A line belongs to each
part that starts on it, or has a name or a literal on it. Comments, imports and the headers of functions belong to none.
"""
import ast

DECLARATIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.Global, ast.Nonlocal, ast.Pass)
COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.GeneratorExp, ast.DictComp)
# Python may store an annotation as text, or never evaluate it.
TYPE_FIELDS = ("annotation", "returns", "type_params")
# These exist from Python 3.10 and 3.12.
MATCH_CASE = getattr(ast, "match_case", ())
TYPE_ALIAS = getattr(ast, "TypeAlias", ())


class Part:
    def __init__(self, number, node, block):
        self.id = str(number)
        self.node = node
        # For a statement, the list that has it. A "case" stands for the start of its own body.
        self.block = block
        self.lines = set()
        # The lines whose execution shows that this part has started.
        self.proving_lines = ()


def does_nothing(node, parent):
    if isinstance(node, (ast.Import, ast.ImportFrom)):
        return isinstance(parent, ast.Module) or "TYPE_CHECKING" in ast.dump(getattr(parent, "test", node))
    is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
    is_annotation = isinstance(node, ast.AnnAssign) and node.value is None
    is_try = hasattr(node, "finalbody")
    return is_docstring or is_annotation or is_try or isinstance(node, (DECLARATIONS, TYPE_ALIAS))


def conditional_children(node):
    """Lists the expressions directly in a node that may be skipped although the node is evaluated."""
    if isinstance(node, ast.BoolOp):
        return node.values[1:]
    if isinstance(node, ast.IfExp):
        return [node.body, node.orelse]
    if isinstance(node, ast.Compare):
        return node.comparators[1:]
    if isinstance(node, ast.Lambda):
        return [node.body]
    if isinstance(node, ast.Assert):
        return [] if isinstance(node.msg, (ast.Constant, type(None))) else [node.msg]
    if isinstance(node, ast.ExceptHandler):
        return [node.type] if node.type else []
    if isinstance(node, COMPREHENSIONS):
        results = [node.key, node.value] if isinstance(node, ast.DictComp) else [node.elt]
        filters = [condition for each in node.generators for condition in each.ifs]
        return results + filters + [each.iter for each in node.generators[1:]]
    if isinstance(node, MATCH_CASE):
        return [node.guard] if node.guard else []
    return []


def children_of(node):
    """Yields each child that is not a type, with the list that has it, if any."""
    for field, value in ast.iter_fields(node):
        block = value if isinstance(value, list) else None
        for child in value if block is not None else [value]:
            if isinstance(child, ast.AST) and field not in TYPE_FIELDS:
                yield child, block


def first_line(node):
    return node.pattern.lineno if isinstance(node, MATCH_CASE) else node.lineno


def lines_of_token(node):
    if isinstance(node, (ast.Name, ast.Constant)):
        return range(node.lineno, node.end_lineno + 1)
    return [node.end_lineno] if isinstance(node, ast.Attribute) else []


def find_parts(tree):
    parts = []
    conditional = set()
    pending = [(tree, None)]
    for parent, around in pending:
        conditional.update(conditional_children(parent))
        for node, block in children_of(parent):
            is_statement = isinstance(node, (ast.stmt, MATCH_CASE))
            owner = None if is_statement else around
            if node in conditional or (is_statement and not does_nothing(node, parent)):
                owner = Part(len(parts), node, block if is_statement else None)
                owner.lines.add(first_line(node))
                parts.append(owner)
            if owner is not None:
                owner.lines.update(lines_of_token(node))
            pending.append((node, owner))
    return parts


def proving_lines(part, texts):
    """Any code on a statement's own lines belongs to it or follows it, unless something precedes it on its first line."""
    node = part.node
    if not isinstance(node, ast.stmt) or texts[node.lineno - 1][: node.col_offset].strip():
        return ()
    if not hasattr(node, "body") and not hasattr(node, "cases"):
        return range(node.lineno, node.end_lineno + 1)
    header = [child for child in ast.iter_child_nodes(node) if isinstance(child, (ast.expr, ast.withitem))]
    return range(node.lineno, max(getattr(inner, "end_lineno", 0) for child in header for inner in ast.walk(child)) + 1)


def changed_parts(tree, source, changed):
    """Returns the parts that have changed lines, each with only those lines."""
    texts = source.splitlines()

    def has_code(line):
        text = texts[line - 1].strip(b" \t()[]{},:")
        return text != b"" and not text.startswith(b"#")

    parts = find_parts(tree)
    for part in parts:
        part.lines = [line for line in sorted(part.lines) if line in changed and has_code(line)]
        part.proving_lines = proving_lines(part, texts)
    return [part for part in parts if part.lines]


def probe_at(node, name):
    """The probe is on the node's own line, so that the project's coverage and tracebacks see no other lines than before."""
    probe = ast.parse("%s and %s()" % (name, name)).body[0]
    for each in ast.walk(probe):
        each.lineno = each.end_lineno = node.lineno
        each.col_offset = each.end_col_offset = node.col_offset
    return probe


class ExpressionProbes(ast.NodeTransformer):
    """Replaces an expression with "probe or expression". A probe's value is always None."""

    def __init__(self, names):
        self.names = names

    def visit(self, node):
        self.generic_visit(node)
        if node not in self.names:
            return node
        probe = probe_at(node, self.names[node]).value
        return ast.copy_location(ast.BoolOp(ast.Or(), [probe, node]), node)


def insert_probes(tree, probes):
    """Each of `probes` is a part and the name of its function."""
    for part, name in probes:
        node = part.node
        if isinstance(node, MATCH_CASE):
            node.body.insert(0, probe_at(node.pattern, name))
        elif part.block is not None:
            part.block.insert(part.block.index(node), probe_at(node, name))
    ExpressionProbes({part.node: name for part, name in probes if part.block is None}).visit(tree)
