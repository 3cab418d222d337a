// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IGovernance} from "../IGovernance.sol";
import {ISemantics} from "../ISemantics.sol";
import {IThings} from "../IThings.sol";
import {BRIDGE} from "./Bridge.sol";
import {CHEATS} from "./Cheats.sol";

/// @title Plays the devices and the gateway in a test
/// @notice Each function signs what a device or a gateway would, and sends it to the real precompiles. It reverts if they do.
contract Devices {
    IThings private constant THINGS = IThings(address(0x7101));
    address private constant SEMANTICS = address(0x7103);
    IGovernance private constant GOVERNANCE = IGovernance(address(0x7104));
    /// @dev All devices share the private key 1, whose public key is the generator of secp256k1.
    uint256 private constant DEVICE_KEY = 1;
    uint256 private constant GATEWAY_KEY = 2;
    bytes32 private constant BASE32 = "abcdefghijklmnopqrstuvwxyz234567";

    /// @notice The compressed public key of every device.
    bytes public constant PUBLIC_KEY = hex"0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    /// @notice The gateway of every thing that `addThing` registers.
    address public constant GATEWAY = 0x2B5AD5c4795c026514f8317c7a215E218DcCD6cF;

    /// @dev A gateway's response in the proof of a report. See docs/specification/requests.md.
    struct Response { uint32 attempt; uint16 code; bytes result; bytes32 resultHash; uint64 observedAtMs; bytes signature; }

    mapping(bytes32 thing => uint64) private _sequences;
    mapping(bytes32 thing => uint64) private _timesMs;

    /// @notice Registers a signing device with one property, which contracts can read and write once `owner` grants that.
    function addThing(address owner, string memory id, string memory property) external returns (bytes32 thing) {
        string memory description = string.concat(
            '{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "Test device", "security": "none", ',
            '"securityDefinitions": {"none": {"scheme": "nosec"}}, "properties": {"',
            property,
            '": {"forms": [{"href": "https://example.com/device"}]}}}'
        );
        return addDescribedThing(owner, id, bytes(description));
    }

    /// @notice Registers a signing device with its own Thing Description.
    function addDescribedThing(address owner, string memory id, bytes memory description) public returns (bytes32 thing) {
        bytes memory possession = _sign(DEVICE_KEY, abi.encode(keccak256("Register(string id,address owner)"), keccak256(bytes(id)), owner));
        thing = bytes32(_send(owner, abi.encodeCall(IThings.register, (id, IThings.KeyType.Secp256k1, PUBLIC_KEY, description, possession))));
        address[] memory gateways = new address[](1);
        gateways[0] = GATEWAY;
        _send(owner, abi.encodeCall(IThings.assignGateways, (thing, gateways)));
    }

    /// @notice Defines a model with one numeric property, and a mapping whose payload is a JSON number, such as `21.5`.
    /// @param iri The property's IRI. Triggers and `latest` take its keccak256 hash.
    /// @param unit The UCUM unit of the payload and of the model.
    /// @param exponent The scale of the model. With -2, the payload `21.5` becomes 2150.
    function addMapping(string memory iri, string memory unit, int8 exponent) external returns (bytes32 model, bytes32 mappingId) {
        ISemantics.Property[] memory properties = new ISemantics.Property[](1);
        properties[0] = ISemantics.Property(keccak256(bytes(iri)), iri, ISemantics.ValueKind.Number, unit, exponent, type(int256).min, type(int256).max);
        model = bytes32(BRIDGE.transact(GATEWAY, SEMANTICS, abi.encodeCall(ISemantics.defineModel, ("urn:pervade:model:test", properties))));
        bytes memory program = abi.encodePacked('{"observations": [{"property": "', iri, '", "value": "$", "required": true}]}');
        mappingId = bytes32(BRIDGE.transact(GATEWAY, SEMANTICS, abi.encodeCall(ISemantics.defineMapping, (model, ISemantics.Format.Json, program))));
    }

    /// @notice Publishes a signed message with the block's time, or a millisecond after the device's previous message.
    function publish(bytes32 thing, bytes32 mappingId, bytes memory payload) external {
        uint64 nowMs = uint64(block.timestamp) * 1000;
        _timesMs[thing] = _timesMs[thing] < nowMs ? nowMs : _timesMs[thing] + 1;
        publishAt(thing, mappingId, payload, _timesMs[thing]);
    }

    /// @notice Publishes a signed message that the device observed at `timeMs`, in Unix milliseconds.
    function publishAt(bytes32 thing, bytes32 mappingId, bytes memory payload, uint64 timeMs) public {
        (,, uint64 generation,,,) = THINGS.thingOf(thing);
        uint64 sequence = ++_sequences[thing];
        bytes32 typeHash =
            keccak256("DeviceMessage(bytes32 thing,uint64 generation,uint64 sequence,uint64 observedAtMs,bytes32 mappingId,bytes32 payloadHash)");
        bytes memory signature = _sign(DEVICE_KEY, abi.encode(typeHash, thing, generation, sequence, timeMs, mappingId, keccak256(payload)));
        _send(GATEWAY, abi.encodeCall(IThings.publish, (IThings.Message(thing, sequence, timeMs, mappingId, payload, signature))));
    }

    /// @notice Reports the gateway's result of a request with Gateway aggregation. The block that created the request must have
    /// ended. The callback runs at the end of this block.
    function respond(uint256 requestId, bytes memory result) external {
        _report(requestId, 0, result);
    }

    /// @notice Like `respond`, but first decodes a thing's payload with the request's mapping, as a gateway does.
    function respondWithPayload(uint256 requestId, bytes memory payload) external {
        (, IThings.Request memory request,) = THINGS.requestOf(requestId);
        _report(requestId, 0, abi.encode(ISemantics(SEMANTICS).normalize(request.mappingId, request.thing, payload)));
    }

    /// @notice Makes the gateway one of the chain's gateways, which serve the requests for IPFS files. All validators vote for it,
    /// and the vote applies after three calls of `_endBlock`.
    function addChainGateway() external {
        IGovernance.Validator[] memory validators = GOVERNANCE.validators();
        bytes memory proposal =
            abi.encodeCall(IGovernance.propose, (IGovernance.Action.SetGateway, abi.encode(GATEWAY, true), uint64(block.timestamp + 1 hours)));
        uint256 id = uint256(bytes32(BRIDGE.transact(validators[0].account, address(GOVERNANCE), proposal)));
        for (uint256 i = 1; i < validators.length; i++) {
            (,,,,,, IGovernance.ProposalStatus status) = GOVERNANCE.proposalOf(id);
            if (status != IGovernance.ProposalStatus.Open) return;
            BRIDGE.transact(validators[i].account, address(GOVERNANCE), abi.encodeCall(IGovernance.vote, (id, true)));
        }
    }

    /// @notice Returns the identifier that `ipfs add --cid-version=1` gives a file of up to 256 KiB.
    function cidOf(bytes memory file) external pure returns (string memory) {
        // Version 1, a raw block, and SHA-256 with 32 bytes. The last byte fills the last digit.
        bytes memory binary = abi.encodePacked(hex"01551220", sha256(file), hex"00");
        bytes memory text = "b";
        for (uint256 bit = 0; bit < 8 * (binary.length - 1); bit += 5) {
            uint256 pair = uint256(uint8(binary[bit / 8])) << 8 | uint8(binary[bit / 8 + 1]);
            text = abi.encodePacked(text, BASE32[(pair >> (11 - bit % 8)) & 31]);
        }
        return string(text);
    }

    /// @notice Like `respond`, but proves the whole file whose `cidOf` a request names.
    function respondWithFile(uint256 requestId, bytes memory file) external {
        bytes[] memory blocks = new bytes[](1);
        blocks[0] = file;
        _report(requestId, 0, abi.encode(blocks));
    }

    /// @notice Like `respond`, but reports a failure code from docs/reference/things.md.
    function fail(uint256 requestId, uint16 code) external {
        _report(requestId, code, "");
    }

    function _report(uint256 requestId, uint16 code, bytes memory result) private {
        (, bytes32 requestHash) = THINGS.challengeOf(requestId);
        bytes32 typeHash =
            keccak256("ThingResponse(uint256 requestId,bytes32 requestHash,uint32 attempt,uint16 code,bytes32 resultHash,uint64 observedAtMs)");
        Response memory response = Response(1, code, "", keccak256(result), uint64(block.timestamp) * 1000, "");
        response.signature =
            _sign(GATEWAY_KEY, abi.encode(typeHash, requestId, requestHash, response.attempt, code, response.resultHash, response.observedAtMs));
        Response[] memory responses = new Response[](1);
        responses[0] = response;
        _send(GATEWAY, abi.encodeCall(IThings.report, (requestId, code, result, abi.encode(GATEWAY, responses))));
    }

    function _send(address sender, bytes memory input) private returns (bytes memory) {
        return BRIDGE.transact(sender, address(THINGS), input);
    }

    /// @dev Signs an encoded EIP-712 struct in the network's domain.
    function _sign(uint256 key, bytes memory encoded) private view returns (bytes memory) {
        bytes32 typeHash = keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract,bytes32 salt)");
        bytes32 domain = keccak256(abi.encode(typeHash, keccak256("Pervade"), keccak256("1"), block.chainid, THINGS, BRIDGE.genesisHash()));
        (uint8 v, bytes32 r, bytes32 s) = CHEATS.sign(key, keccak256(abi.encodePacked(hex"1901", domain, keccak256(encoded))));
        return abi.encodePacked(r, s, v);
    }
}
