// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FleetClient} from "../FleetClient.sol";
import {IFleetCommands} from "../IFleetCommands.sol";
import {ISemantics} from "../ISemantics.sol";
import {SemanticClient} from "../SemanticClient.sol";

/// @title Pauses a fleet of heat pumps once, and pays the households whose meters prove it
/// @notice A confirmation is a gateway's word, and a pump can restart right after it. The reward therefore depends only on two signed
/// readings of the pump's energy counter, one from before the pause and one from after it. The fleet's owner registers the keys.
contract DemandResponse is FleetClient, SemanticClient {
    bytes32 private constant ENERGY = keccak256("http://qudt.org/vocab/quantitykind/ActiveEnergy");
    uint256 private constant CLAIM_PERIOD = 1 days;

    struct Household { address payee; bool canClaim; int256 startWh; }

    address public immutable operator = msg.sender;
    bytes32 public immutable fleet;
    bytes32 public immutable model;
    /// @notice The energy that a paused pump may use between the two readings.
    int256 public immutable allowanceWh;
    uint256 public immutable reward;
    /// @notice The end of the pause, or zero before it starts.
    uint256 public end;
    mapping(bytes32 pump => Household) public households;
    bytes32[] private _pumps;

    event Commanded(IFleetCommands.CommandSummary summary);
    event Paid(bytes32 indexed pump, address payee, int256 usedWh);

    error NotAllowed();
    error Underfunded(uint256 needed);
    error NotProven(bytes32 pump);

    modifier beforePause() {
        if (msg.sender != operator || end != 0) revert NotAllowed();
        _;
    }

    /// @dev The value sent pays the rewards. The contract needs a grant to invoke the fleet's actions.
    constructor(bytes32 fleet_, bytes32 model_, int256 allowanceWh_, uint256 reward_) payable {
        (fleet, model, allowanceWh, reward) = (fleet_, model_, allowanceWh_, reward_);
    }

    function enroll(bytes32 pump, address payee) external beforePause {
        if (payee == address(0) || households[pump].payee != address(0)) revert NotAllowed();
        households[pump].payee = payee;
        _pumps.push(pump);
        if (address(this).balance < _pumps.length * reward) revert Underfunded(_pumps.length * reward);
    }

    /// @notice Tells all pumps to pause for `duration` seconds. The value sent pays for the request.
    function pause(uint32 duration) external payable beforePause returns (uint256 requestId) {
        end = block.timestamp + duration;
        for (uint256 i = 0; i < _pumps.length; i++) {
            Household storage household = households[_pumps[i]];
            (household.canClaim, household.startWh,) = _signedEnergy(_pumps[i]);
        }
        return _invokeFleet(fleet, _pumps, "pause", abi.encodePacked('{"seconds":', _decimal(duration), "}"));
    }

    /// @notice Pays a household. Any account can call this, best at the first reading after the pause.
    function claim(bytes32 pump) external {
        Household storage household = households[pump];
        (bool isSigned, int256 energyWh, uint64 timeMs) = _signedEnergy(pump);
        int256 usedWh = energyWh - household.startWh;
        // A counter that was reset proves nothing.
        if (!household.canClaim || !isSigned || timeMs < end * 1000 || usedWh < 0 || usedWh > allowanceWh) revert NotProven(pump);
        household.canClaim = false;
        emit Paid(pump, household.payee, usedWh);
        _pay(household.payee, reward);
    }

    /// @notice Returns the remaining funds to the operator, a day after the pause or instead of it.
    function close() external {
        if (msg.sender != operator || (end != 0 && block.timestamp <= end + CLAIM_PERIOD)) revert NotAllowed();
        if (end == 0) end = block.timestamp;
        (uint256 free,) = THINGS.balanceOf(address(this));
        THINGS.withdraw(operator, free);
        _pay(operator, address(this).balance);
    }

    /// @dev A pump that wakes up later must not start its pause then.
    function _requestLifetime() internal pure override returns (uint64) { return 2 minutes; }

    function _onResult(uint256 requestId, bytes calldata) internal override { emit Commanded(FLEETS.summaryOf(requestId)); }
    function _onFailure(uint256 requestId, uint16) internal override { emit Commanded(FLEETS.summaryOf(requestId)); }

    function _signedEnergy(bytes32 pump) private view returns (bool isSigned, int256 energyWh, uint64 timeMs) {
        try SEMANTICS.latest(pump, pump, model, ENERGY) returns (ISemantics.Observation memory found) {
            isSigned = SEMANTICS.trustLevelOf(pump, pump, model, ENERGY) == ISemantics.TrustLevel.Device;
            return (isSigned, SEMANTICS.convertRounded(found.number, found.exponent, found.unit, "W.h", 0), found.timeMs);
        } catch {}
    }

    function _decimal(uint256 number) private pure returns (bytes memory digits) {
        do {
            digits = abi.encodePacked(uint8(48 + number % 10), digits);
            number /= 10;
        } while (number > 0);
    }

    function _pay(address to, uint256 value) private {
        (bool sent,) = to.call{value: value}("");
        require(sent, "transfer failed");
    }
}
