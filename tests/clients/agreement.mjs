// Tests the explorer's view of an agreement, on the network of operations.mjs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { AbiCoder, ZeroAddress, ZeroHash, concat, id, parseEther, toUtf8Bytes } from 'ethers';
import { TEMPERATURE } from './carriers.mjs';
import { SIZES, audit, done, open, shows } from './pages.mjs';

const CODE = `0x${readFileSync(new URL('../contracts/ColdChain.hex', import.meta.url), 'utf8').trim()}`;
const TERMS = '(address,address,address,bytes32,bytes32,uint8,bytes,bytes32,bytes32,bytes32,uint8,int256,int8,int256[],uint32,uint64,uint64,uint32,uint32,uint32)';

export async function testAgreement(net) {
  const start = Math.floor(Date.now() / 1000) - 31 * 60;
  const parties = [net.nordfrost.address, net.freshmart.address, ZeroAddress];
  const terms = [...parties, net.room, ZeroHash, 3, '0x', net.mappingId, ZeroHash, id(TEMPERATURE), 5, 8, 0, [], 0, start, start + 3600, 600, 60, 0];
  const values = () => AbiCoder.defaultAbiCoder().encode([TERMS, '(address,uint128,uint128)', 'uint32', 'uint128'], [terms, [ZeroAddress, parseEther('10'), 0], 0, parseEther('0.0025')]);
  const deploy = async (code) => (await (await net.freshmart.sendTransaction({ data: concat([code, values()]) })).wait()).contractAddress;
  const escrow = await deploy(CODE);
  const page = await open(`${net.url}/#/account/${escrow}`, SIZES.phone);
  for (const words of ['The supplier accepts', 'is above 8 °C', '0.15 ether per minute', "This release's cold-chain template", 'No key is pinned']) await shows(page, words);

  assert.equal(await page.evaluate(() => document.body.textContent.includes('No guarantee')), false);
  net.command(0, 'agreement', 'accept', escrow, '--yes');
  await shows(page, 'Do not start work yet');
  net.command(1, 'agreement', 'fund', escrow, '--yes');
  await net.publish([net.message(net.room, 25, { temp: 12 }), net.message(net.room, 15, { temp: 4 })]);
  await shows(page, '10 minutes beyond the limit, 10 minutes of gaps, which pays 7 ether');
  await shows(page, 'The period ends');
  await audit(page, 'agreement');

  // Another constructor, which starts its memory one word later, deploys the same runtime code.
  await page.goto(`${net.url}/#/account/${await deploy(CODE.replace(/^0x6080/, '0x60a0'))}`);
  await shows(page, 'not a known deployment');

  // With the parties swapped, the room's gateway is the customer's.
  terms.splice(0, 2, net.freshmart.address, net.nordfrost.address);
  await page.goto(`${net.url}/#/account/${await deploy(CODE)}`);
  await shows(page, 'A gateway of the device belongs to the customer');
  await done(page);

  // This customer has no member, and is itself a gateway. A new page cannot still show the previous warning.
  assert.equal((await net.governance.memberOf(net.outsider.address)).memberId, 0n);
  const [{ things }, name, gateways] = [net.world, 'urn:example:cooler', [net.nordfrost.address, net.outsider.address]];
  const description = { '@context': 'https://www.w3.org/2022/wot/td/v1.1', id: name, title: 'Cooler', securityDefinitions: { open: { scheme: 'nosec' } }, security: 'open' };
  await (await things.register(name, 3, '0x', toUtf8Bytes(JSON.stringify(description)), '0x')).wait();
  const cooler = await things.resolve(net.nordfrost.address, name);
  await (await things.setMinTrustLevel(cooler, 1)).wait();
  await (await things.assignGateways(cooler, gateways)).wait();
  terms.splice(0, 4, ...gateways, ZeroAddress, cooler);
  const offer = await deploy(CODE);
  assert.throws(() => net.command(0, 'agreement', 'check', offer), /belongs to the customer/);
  const fresh = await open(`${net.url}/#/account/${offer}`, SIZES.phone);
  await shows(fresh, 'A gateway of the device belongs to the customer');
  await done(fresh);
}
