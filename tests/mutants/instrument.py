"""Rewrites Rust source so that it contains all of its mutants, each behind a run-time switch.

This is the method of mutant schemata (Untch, Offutt and Harrold, 1993). One build serves all mutants.
"""

import re
from dataclasses import dataclass

import tree_sitter_rust
from tree_sitter import Language, Parser

PARSER = Parser(Language(tree_sitter_rust.language()))
BOUNDARIES = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}
OPERATORS = {"+": "-", "-": "+", "*": "+", "/": "*", "%": "/", "<<": ">>", ">>": "<<", "&": "|", "|": "&", "^": "|"}
METHODS = {"min": "max", "max": "min"} | {
    f"{mode}_{old}": f"{mode}_{new}"
    for mode in ("saturating", "checked", "wrapping")
    for old, new in (("add", "sub"), ("sub", "add"), ("mul", "add"))
}
CONSTANT_NODES = {"const_item", "static_item", "enum_item", "array_type", "type_arguments", "const_block"}


@dataclass
class Mutant:
    """One change. Its index in the list of all mutants switches it on."""

    path: str
    line: int
    kind: str
    code: str
    change: str

    def key(self):
        """Returns a name that does not depend on the line number."""
        return f"{self.path}: {self.code}: {self.change}"

    def __str__(self):
        return f"{self.path}:{self.line}: {self.kind}: `{self.code}`: {self.change}"


def is_test_code(node):
    while (node := node.prev_named_sibling) and node.type in ("attribute_item", "line_comment"):
        if re.match(rb"#\[(cfg\((all\()?)?test", node.text):
            return True
    return False


def fields(node, *names):
    return [node.child_by_field_name(name) for name in names]


class Instrumenter:
    """Instruments one file, and appends its mutants to `mutants`. It omits the code of those whose key is in `unviable`."""

    def __init__(self, path, source, mutants, unviable):
        self.path, self.source, self.mutants, self.unviable = path, source, mutants, unviable

    def run(self):
        return self.render(PARSER.parse(self.source).root_node)

    def render(self, node):
        if not node.children or node.type in CONSTANT_NODES or is_test_code(node):
            return node.text.decode()
        rendered, text, position = {}, "", node.start_byte
        for child in node.children:
            rendered[child] = self.drop_operand(node, child, self.render(child))
            text += self.source[position : child.start_byte].decode() + rendered[child]
            position = child.end_byte
        text += self.source[position : node.end_byte].decode()
        rule = getattr(self, f"mutate_{node.type}", None)
        return rule and rule(node, rendered, text) or text

    def add(self, node, kind, change, template):
        """Registers a mutant and returns its code, between comments that identify it in compiler errors."""
        code = " ".join(node.text.decode().split())[:160]
        mutant, number = Mutant(self.path, self.source.count(b"\n", 0, node.start_byte) + 1, kind, code, change), len(self.mutants)
        self.mutants.append(mutant)
        if mutant.key() in self.unviable:
            return None
        code = template.replace("$on", "::switch::is_on($id)").replace("$id", str(number))
        return f" /*<{number}*/({code})/*{number}>*/"

    def drop_operand(self, parent, node, text):
        operator = next((child.type for child in parent.children if child.type in ("&&", "||")), None)
        if parent.type not in ("binary_expression", "let_chain") or not operator or not node.is_named:
            return text
        if node.type in ("let_condition", "line_comment") or any(child.type == operator for child in node.children):
            return text
        change, switch = ("always true", "|| $on") if operator == "&&" else ("always false", "&& !$on")
        return self.add(node, "condition", change, f"({text}) {switch}") or text

    def mutate_binary_expression(self, node, rendered, text):
        left, operator, right = (rendered[child] for child in fields(node, "left", "operator", "right"))
        if other := BOUNDARIES.get(operator):
            code = f"match (&({left}), &({right})) {{ (l, r) => ::switch::select($id, *l {operator} *r, *l {other} *r) }}"
            return self.add(node, "boundary", f"{operator} becomes {other}", code)
        if operator in ("==", "!="):
            return self.add(node, "negation", "negated", f"({text}) ^ $on")
        if operator in "+-" and right == "1":
            return self.add(node, "off by one", "1 becomes 0", f"{left} {operator} if $on {{ 0 }} else {{ 1 }}")
        if other := OPERATORS.get(operator):
            code = f"match ({left}, {right}) {{ (l, r) => if $on {{ l {other} r }} else {{ l {operator} r }} }}"
            return self.add(node, "arithmetic", f"{operator} becomes {other}", code)
        return None

    def mutate_unary_expression(self, node, _, text):
        return text.startswith("!") and self.add(node, "negation", "negated", f"({text}) ^ $on")

    def mutate_call_expression(self, node, rendered, _):
        function, arguments = fields(node, "function", "arguments")
        receiver, _, method = rendered[function].rpartition(".")
        if method not in METHODS or function.type != "field_expression" or arguments.named_child_count != 1:
            return None
        argument, other = rendered[arguments][1:-1], METHODS[method]
        if argument == "1":
            return self.add(node, "off by one", "1 becomes 0", f"{receiver}.{method}(if $on {{ 0 }} else {{ 1 }})")
        code = f"match ({receiver}, {argument}) {{ (l, r) => if $on {{ l.{other}(r) }} else {{ l.{method}(r) }} }}"
        return self.add(node, "arithmetic", f"the last {method} becomes {other}", code)

    def mutate_block(self, node, _, text):
        if node.parent.type != "function_item":
            return None
        name, result = fields(node.parent, "name", "return_type")
        if result and not result.text.startswith(b"Result<()"):
            return None
        code = self.add(name, "function", "does nothing", f"if $on {{ return {'Ok(())' if result else ''} }}")
        return code and f"{{ {code};{text[1:]}"
