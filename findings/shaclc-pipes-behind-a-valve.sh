#!/usr/bin/env bash
# shaclc 0.1.1, PyPI.
# Standard:  RDF and SHACL
# Guess:     In SHACL compact syntax, (ex:feeds|ex:contains)+ covers everything that a valve transitively feeds or contains. It becomes a one-or-more path, as ex:feeds+ does.
# Behavior:  A + after parentheses is silently dropped, so the rule covers only the valve's direct neighbors.
# Output:    ex:feeds+ oneOrMorePath, (ex:feeds|ex:contains)+ alternativePath
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check shaclc==0.1.1
seen=$("$folder/bin/python" - <<'END'
from rdflib import SH
from shaclc import shaclc_to_graph
def read(path):
    rule = f"BASE <https://plant.example/>\nPREFIX ex: <https://plant.example/>\nshape ex:Valve {{ {path} [1..*] . }}"
    graph = shaclc_to_graph(rule)
    return next(graph.predicates(next(graph.objects(None, SH.path)))).fragment
print(", ".join(f"{path} {read(path)}" for path in ("ex:feeds+", "(ex:feeds|ex:contains)+")))
END
)
echo "$seen"
[ "$seen" = 'ex:feeds+ oneOrMorePath, (ex:feeds|ex:contains)+ alternativePath' ]
