// An oven on node-opcua, with the same nodes as oven.py. Its arguments are the port and a directory for trust lists.
//
// Users: anonymous, or "operator" with the password "secret". Secure channels need certificates/gateway.pem.
const fs = require("node:fs");
const path = require("node:path");
const ua = require("node-opcua");

const { DataType, MessageSecurityMode: Mode, SecurityPolicy: Policy, StatusCodes } = ua;
const certificate = (name) => path.join(__dirname, "certificates", name);

async function main(port, directory) {
  // Each start gets new trust lists, so that a rejected certificate is not remembered.
  const rootFolder = path.join(directory, port);
  fs.rmSync(rootFolder, { recursive: true, force: true });
  fs.mkdirSync(path.join(rootFolder, "own/private"), { recursive: true });
  fs.copyFileSync(certificate("server.key"), path.join(rootFolder, "own/private/private_key.pem"));
  const trust = new ua.OPCUACertificateManager({ rootFolder, automaticallyAcceptUnknownCertificate: false });
  await trust.initialize();
  await trust.trustCertificate(new (require("node:crypto").X509Certificate)(fs.readFileSync(certificate("gateway.pem"))).raw);
  const server = new ua.OPCUAServer({
    port: Number(port),
    host: "127.0.0.1",
    // The endpoints advertise a name that does not resolve, as they often do behind a NAT.
    hostname: "oven.invalid",
    serverInfo: { applicationUri: "urn:example:oven" },
    certificateFile: certificate("server.pem"),
    privateKeyFile: certificate("server.key"),
    serverCertificateManager: trust,
    userCertificateManager: trust,
    securityModes: [Mode.None, Mode.Sign, Mode.SignAndEncrypt],
    securityPolicies: [Policy.None, Policy.Basic256Sha256, Policy.Aes128_Sha256_RsaOaep, Policy.Aes256_Sha256_RsaPss],
    userManager: { isValidUser: (user, password) => user === "operator" && password === "secret" },
  });
  await server.initialize();
  const space = server.engine.addressSpace;
  space.registerNamespace("urn:example:other");
  const plant = space.registerNamespace("urn:example:plant");
  const oven = plant.addObject({ organizedBy: space.rootFolder.objects, nodeId: "s=Oven", browseName: "Oven" });
  const member = (name) => ({ componentOf: oven, nodeId: `s=Oven.${name}`, browseName: name });
  const readOnly = { accessLevel: "CurrentRead", userAccessLevel: "CurrentRead" };
  const variable = (name, dataType, value, options = {}) =>
    plant.addVariable({ ...member(name), dataType, ...options }).setValueFromSource(value);

  const temperature = plant.addAnalogDataItem({
    ...member("Temperature"),
    ...readOnly,
    dataType: "Float",
    engineeringUnits: ua.standardUnits.degree_celsius,
    engineeringUnitsRange: { low: 0, high: 400 },
  });
  const report = (value, status) => temperature.setValueFromSource({ dataType: DataType.Float, value }, status);
  report(21.7, StatusCodes.Good);
  variable("Setpoint", "Int16", { dataType: DataType.Int16, value: 180 });
  variable("Dwell", "Duration", { dataType: DataType.Double, value: 1000 });
  variable("Profile", "UInt16", { dataType: DataType.UInt16, arrayType: ua.VariantArrayType.Array, value: [100, 150] }, { valueRank: 1 });
  variable("Batch", "String", { dataType: DataType.String, value: "B-17" }, readOnly);
  variable("Link", "NodeId", { dataType: DataType.NodeId, value: ua.coerceNodeId("i=85") }, readOnly);
  variable("Link.Up", "Boolean", { dataType: DataType.Boolean, value: true }, { ...readOnly, browseName: "Up", componentOf: plant.findNode("s=Oven.Link") });

  const structure = (browseName, fields) => {
    const partialDefinition = fields.map(([name, type, more]) => ({ name, dataType: ua.resolveNodeId(type), valueRank: -1, ...more }));
    const type = plant.createDataType({ browseName, isAbstract: false, subtypeOf: "Structure", partialDefinition });
    plant.addObject({ browseName: { name: "Default Binary", namespaceIndex: 0 }, encodingOf: type, typeDefinition: "DataTypeEncodingType" });
    return type.nodeId;
  };
  const bearing = structure("Bearing", [["Worn", "Boolean"]]);
  const motor = structure("Motor", [["Temp", "Double"], ["Fault", "String", { isOptional: true }], ["Currents", "Float", { valueRank: 1 }], ["Front", bearing]]);
  // The server has cached its data types before these were added.
  delete space.$$extraDataTypeManager;
  await ua.ensureDatatypeExtracted(space);
  const fan = space.constructExtensionObject(motor, { temp: 61.5, currents: [1.1, 1.2], front: { worn: true } });
  variable("Fan", motor, { dataType: DataType.ExtensionObject, value: fan });

  const method = (name, inputs, outputs, run) => {
    const floats = (names) => names.map((name) => ({ name, dataType: DataType.Float }));
    const node = plant.addMethod(oven, { ...member(name), inputArguments: floats(inputs), outputArguments: floats(outputs) });
    node.bindMethod(async (values, _context) => {
      const outputArguments = run(...values.map(({ value }) => value)).map((value) => ({ dataType: DataType.Float, value }));
      return { statusCode: StatusCodes.Good, outputArguments };
    });
  };
  let last = 21.7;
  method("Heat", ["degrees"], ["previous"], (degrees) => {
    const previous = last;
    report((last = degrees), StatusCodes.Good);
    return [previous];
  });
  method("BreakSensor", [], [], () => (report(last, StatusCodes.BadSensorFailure), []));
  await server.start();
}

main(...process.argv.slice(2));
