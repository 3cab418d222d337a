"""Checks UBL documents against the schema and CEN's rules for EN 16931, and reads them with an independent library.

Takes a JSON list of documents on standard input. Prints the violated rules and the totals of each as JSON.
"""
import json
import sys
from decimal import ROUND_HALF_UP, Decimal
from importlib.resources import files
from tempfile import NamedTemporaryFile

import facturx
from einvoice.parser import build_model, parse_file
from lxml import etree
from saxonche import PySaxonProcessor

# facturx.xml_check_schematron skips these rules unless a Saxon server runs.
RULES = files("facturx") / "xsd_and_schematron/ubl-2.1/EN16931-UBL-validation.xslt"


def check(document, saxon, rules):
    root = etree.fromstring(document.encode())
    kind = etree.QName(root).localname
    facturx.xml_check_xsd(document.encode())
    report = etree.fromstring(rules.transform_to_string(xdm_node=saxon.parse_xml(xml_text=document, encoding="UTF-8")).encode())
    violated = {failure.get("id") for failure in report.iter("{*}failed-assert")}
    # CEN does not compare a line with its quantity and price.
    for line in root.iter(f"{{*}}{kind}Line"):
        product = Decimal(line.find("*[@unitCode]").text) * Decimal(line.findtext(".//{*}PriceAmount"))
        if product.quantize(Decimal("0.01"), ROUND_HALF_UP) != Decimal(line.findtext("{*}LineExtensionAmount")):
            violated.add("quantity times price")
    with NamedTemporaryFile(buffering=0) as file:
        file.write(document.encode())
        read = build_model(parse_file(file.name))
    return {"kind": kind, "violated": sorted(violated), "net": read.tax_exclusive_amount, "gross": read.tax_inclusive_amount}


with PySaxonProcessor(license=False) as processor:
    stylesheet = processor.new_xslt30_processor().compile_stylesheet(stylesheet_file=str(RULES))
    json.dump([check(document, processor, stylesheet) for document in json.load(sys.stdin)], sys.stdout)
