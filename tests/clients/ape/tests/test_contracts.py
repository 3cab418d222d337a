"""Ape tests that use its standard fixtures against a development node."""

import ape
import pytest


@pytest.fixture(scope="module")
def owner(accounts):
    return accounts[0]


@pytest.fixture(scope="module")
def token(owner, project):
    return owner.deploy(project.Token, 1000)


def test_transfer_emits_event(token, owner, accounts):
    receipt = token.transfer(accounts[1], 7, sender=owner)
    assert receipt.events == [token.Transfer(owner, accounts[1], 7)]
    assert token.balanceOf(accounts[1]) == 7


def test_decodes_custom_error(token, owner, accounts):
    with ape.reverts(token.InsufficientAllowance):
        token.transferFrom(owner, accounts[1], 7, sender=accounts[1])


def test_traces_precompile_calls(owner, project):
    """The call tree shows the contract's writes to the Contract Database precompile."""
    contract = owner.deploy(project.MyContractDB, bytes(32))
    calls = contract.register(b"\1" * 32, "cellar", sender=owner).trace.get_calltree().calls
    assert [int.from_bytes(call.address) for call in calls] == [0x7102, 0x7102]
