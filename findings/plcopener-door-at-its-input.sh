#!/usr/bin/env bash
# plcopener 0.1.0, PyPI.
# Standard:  PLCs (S7, FINS, PLCopen)
# Guess:     A PLCopen XML project is unchanged after its code is extracted and reinserted without edits, so the door contact remains at input %IX0.0.
# Behavior:  The extracted code omits the variable's address, and so does the updated project. The door is no longer bound to an input.
# Output:    door %IX0.0, door None
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check plcopener==0.1.0
cd "$folder"
cat > before.xml <<'END'
<project xmlns="http://www.plcopen.org/xml/tc6_0200"><types><dataTypes/><pous><pou name="Main" pouType="program">
<interface><localVars><variable name="door" address="%IX0.0"><type><BOOL/></type></variable></localVars></interface>
<body><ST><xhtml xmlns="http://www.w3.org/1999/xhtml">;</xhtml></ST></body>
<addData><data name="http://www.3s-software.com/plcopenxml/objectid" handleUnknown="discard"><ObjectId>1</ObjectId></data></addData>
</pou></pous></types><instances><configurations/></instances></project>
END
seen=$(bin/python - <<'END'
from contextlib import redirect_stdout
from pathlib import Path
from xml.etree import ElementTree
from plcopener import ProjectExtractor, ProjectInserter
before, code, after = map(Path, ["before.xml", "code", "after.xml"])
with redirect_stdout(None):
    ProjectExtractor(before).extract(code)
    ProjectInserter(before).insert(code, output_path=after)
variables = [ElementTree.parse(project).find(".//{*}variable") for project in (before, after)]
print(", ".join(f'{variable.get("name")} {variable.get("address")}' for variable in variables))
END
)
echo "$seen"
[ "$seen" = 'door %IX0.0, door None' ]
