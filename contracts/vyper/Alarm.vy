# pragma version ~=0.4.3
"""
@title Counts how often a thing reports a value above a limit
@license Apache-2.0
"""
from . import IThings

THINGS: constant(address) = 0x0000000000000000000000000000000000007101
# The members of the enums TriggerKind and Comparison in IThings.sol.
THRESHOLD: constant(uint8) = 2
GREATER: constant(uint8) = 5

struct Firing:
    kind: uint8
    number: uint64
    dropped: uint64
    thing: bytes32
    subject: bytes32
    reading: int256
    exponent: int8
    timeMs: uint64
    late: bool

owner: public(immutable(address))
alarms: public(uint256)


@deploy
def __init__():
    owner = msg.sender


@external
@payable
def arm(thing: bytes32, model: bytes32, iri: String[128], threshold: int256) -> uint256:
    """
    @notice Creates the trigger. The thing's owner must have permitted this contract to watch it.
    """
    assert msg.sender == owner, "only the owner can arm the alarm"
    trigger: IThings.Trigger = empty(IThings.Trigger)
    trigger.kind = THRESHOLD
    trigger.thing = thing
    trigger.model = model
    trigger.property = keccak256(iri)
    trigger.comparison = GREATER
    trigger.threshold = threshold
    trigger.action = method_id("triggered(uint256,(uint8,uint64,uint64,bytes32,bytes32,int256,int8,uint64,bool))", output_type=bytes4)
    trigger.actionGas = 100_000
    trigger.maxFeePerGas = convert(block.basefee * 4 + as_wei_value(1, "gwei"), uint128)
    return extcall IThings(THINGS).createTrigger(trigger, value=msg.value)


@external
def triggered(triggerId: uint256, firing: Firing):
    assert msg.sender == THINGS, "only the precompile can call this"
    # A notice has the number 0.
    if firing.number != 0:
        self.alarms += 1


@external
def withdraw(triggerId: uint256):
    """
    @notice Deletes the trigger and returns the unused funds.
    """
    assert msg.sender == owner, "only the owner can withdraw"
    extcall IThings(THINGS).deleteTrigger(triggerId)
    extcall IThings(THINGS).withdraw(owner, (staticcall IThings(THINGS).balanceOf(self))[0])
