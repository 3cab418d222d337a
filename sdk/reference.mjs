// Generates docs/reference/solidity.md from the syntax trees and the NatSpec of the contracts.
import { readFileSync } from 'node:fs';
import { cached } from '../tests/clients/compiler.mjs';

const contracts = new URL('../contracts/', import.meta.url);
const terms = ['ITerms', 'Bills', 'Ranges', 'Readings', 'Signals', 'Counters', 'Restarts', 'Usages', 'Tariffs', 'Events', 'Arrivals', 'Polygons', 'Trips'];
/** The sections of a file, by the type of the nodes that they list. */
const sections = {
  Functions: ['FunctionDefinition'],
  Types: ['StructDefinition', 'EnumDefinition', 'UserDefinedValueTypeDefinition'],
  Constants: ['VariableDeclaration'],
  Events: ['EventDefinition'],
  Errors: ['ErrorDefinition'],
};

function parse(sources) {
  const settings = { stopAfter: 'parsing', outputSelection: { '*': { '': ['ast'] } } };
  const input = JSON.stringify({ language: 'Solidity', sources, settings });
  const output = JSON.parse(cached(input, (solc) => solc.compile(input)));
  if (output.errors?.length) throw new Error(output.errors.map((error) => error.formattedMessage).join('\n'));
  return output.sources;
}

/** Escapes Markdown's symbols outside code spans. */
const escape = (text) => text.split('`').map((part, index) => (index % 2 ? part : part.replace(/[<*[\\]/g, '\\$&'))).join('`');

/** Splits a NatSpec comment into its title, its prose, and the text of each parameter or return value. */
function natspec(node) {
  const doc = { title: '', prose: [], named: new Map() };
  for (const part of (node.documentation?.text ?? '').replace(/\s+/g, ' ').trim().split(/ (?=@[a-z]+ )/)) {
    const [, tag, text] = escape(part).match(/^(?:@([a-z]+) )?(.*)$/);
    const [name, ...words] = text.split(' ');
    const isNamed = tag === 'param' || (tag === 'return' && node.returnParameters.parameters.some((it) => it.name === name));
    if (tag === 'title') doc.title = text;
    else if (isNamed) doc.named.set(name, words.join(' '));
    else if (text) doc.prose.push(tag === 'return' ? `Returns: ${text}` : text);
  }
  return doc;
}

/** Returns the list item of a declaration. `source` is a Buffer, because the compiler counts bytes. */
function item(node, source) {
  const span = ({ src }) => src.split(':').map(Number);
  const code = (it, length = span(it)[1]) =>
    source.toString('utf8', span(it)[0], span(it)[0] + length).replace(/\/\/.*/g, '').replace(/\s+/g, ' ').replace(/(?<=\() | (?=\))/g, '').trim();
  const { prose, named } = natspec(node);
  let head = code(node, node.body && span(node.body)[0] - span(node)[0]);
  head = head.replace(/^(function|event|error) | (calldata|memory|external|internal)\b|;$/g, '');
  let details = [...named].map(([name, text]) => `\`${name}\`: ${text}`);
  if (node.members) {
    // A member has a `///` comment before it, or a `//` comment that starts at the end of its line.
    const end = (it) => span(it)[0] + span(it)[1];
    const texts = node.members.map((member, index) => {
      const before = source.toString('utf8', index ? end(node.members[index - 1]) : span(node)[0], span(member)[0]);
      const [after] = source.toString('utf8', end(member), end(node)).match(/^[;,]?( *\/\/ .*\n)*/);
      const lines = [...before.matchAll(/\/\/\/(.*)/g), ...after.matchAll(/\/\/(.*)/g)];
      return named.get(member.name) ?? escape(lines.map(([, line]) => line.trim()).join(' '));
    });
    if (texts.some(Boolean)) {
      head = head.split(' {')[0];
      details = node.members.map((member, index) => `\`${code(member)}\`${texts[index] && `: ${texts[index]}`}`);
    }
  }
  // A plain comment above a function or event introduces it and those that follow.
  const above = source.toString('utf8', 0, span(node.documentation ?? node)[0]).split('\n').slice(0, -1);
  const note = above.slice(above.findLastIndex((line) => !/^ *(\/\/ .*)?$/.test(line)) + 1).join(' ').replace(/\s*\/\/ /g, ' ').trim();
  const introduction = note && !node.members ? [`\n${escape(note)}\n`] : [];
  return [...introduction, `- \`${head}\`${prose.length ? `\\\n  ${prose.join(' ')}` : ''}`, ...details.map((line) => `  - ${line}`)].join('\n');
}

function chapter(file, ast, source) {
  const contract = ast.nodes.find((node) => node.nodeType === 'ContractDefinition');
  const { title, prose } = natspec(contract);
  const declarations = [...ast.nodes, ...contract.nodes].filter((node) => node.visibility !== 'private');
  const parts = [`## ${contract.name}`, [title && `${title}.`, ...prose, `The source is \`contracts/${file}\`.`].filter(Boolean).join(' ')];
  for (const [heading, types] of Object.entries(sections)) {
    const items = declarations.filter((node) => types.includes(node.nodeType)).map((node) => item(node, source));
    if (items.length) parts.push(`### ${heading} of ${contract.name}`, items.join('\n').trim());
  }
  return { row: `| [\`${contract.name}\`](#${contract.name.toLowerCase()}) | ${title} |`, text: parts.join('\n\n') };
}

/** Returns the page for the named interfaces and base contracts in contracts/, and for the library of payment terms. */
export function solidityReference(interfaces) {
  const files = [...interfaces, ...terms.map((name) => `terms/${name}`)].map((name) => `${name}.sol`);
  const sources = Object.fromEntries(files.map((file) => [file, { content: readFileSync(new URL(file, contracts), 'utf8') }]));
  const parsed = parse(sources);
  const chapters = files.map((file) => chapter(file, parsed[file].ast, Buffer.from(sources[file].content)));
  return `<!-- Generated by sdk/interfaces.mjs from the NatSpec in contracts/. Do not edit; run \`make packages\`. -->
# Solidity interfaces

This page lists the functions, types, events and errors of the precompiles, of the Agreements contract, of the base contracts, and of the
[library for payment terms](terms-library.md). \`pervade contract new\` creates a project that contains the sources.

The signatures omit data locations and visibility. The text of an error is the message that the node and the SDKs show, with the
error's arguments in place of the braces.

| Name | Purpose |
|---|---|
${chapters.map(({ row }) => row).join('\n')}

${chapters.map(({ text }) => text).join('\n\n')}
`;
}
