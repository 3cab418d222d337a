//! Two proposals to amend one agreement.
//!
//! The hostile party orders all transactions, so it can act between the honest party's review and its signature. The
//! referee and the owner of a private device consent to whatever they are asked. Meanwhile, a period can be decided,
//! and the honest party can give notice. Each party pays one coin with its signature.
use super::{Model, Promise, explore};

const PROPOSALS: u8 = 2;
const HOSTILE: usize = 0;
const HONEST: usize = 1;
/// Where a replaced proposal stays if a fault keeps it.
const REPLACED: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    SignatureOutlivesProposal,
    ReplacedProposalStays,
    OtherProposalSurvives,
    RefusalKeepsSignature,
    /// The hash does not cover the published bytes, which a second proposal can therefore replace.
    HashCanBeProposedAgain,
    OwnerIsNotAsked,
    RefereeSignsAnything,
    ReachesIntoDecidedPeriod,
    UndoesNotice,
    PaymentIsKept,
}
use Fault::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    /// A new price for the first undecided period.
    Price,
    MorePeriods,
    /// A private device of a third member. The referee can sign this in place of a party.
    Source,
}

/// Everything that a review shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Text {
    /// Stands for the hash.
    number: u8,
    change: Change,
    replaces: u8,
    is_garbled: bool,
    was_decided: bool,
    had_notice: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Proposal {
    text: Text,
    /// The signatures that the contract has recorded.
    is_signed: [bool; 2],
    has_owner: bool,
    has_referee: bool,
    /// What the honest party has meant to sign, and not taken back. The contract does not know this.
    meant: Option<Text>,
}

impl Proposal {
    fn coins(&self) -> u8 {
        self.is_signed.into_iter().map(u8::from).sum()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    version: u8,
    proposals: u8,
    pending: [Option<Proposal>; 3],
    /// The hostile party's proposal as the honest party has read it.
    reviewed: Option<Text>,
    has_refused: bool,
    is_decided: bool,
    has_notice: bool,
    /// The coins that have been paid, but neither used nor returned.
    locked: u8,
    broken: Option<Promise>,
    has_ended: bool,
}

#[derive(Debug)]
struct Amendments(Option<Fault>);

impl Amendments {
    fn has(&self, fault: Fault) -> bool {
        self.0 == Some(fault)
    }

    fn forget(&self, mut state: State, slot: usize) -> State {
        if let Some(proposal) = state.pending[slot].take().filter(|_| !self.has(PaymentIsKept)) {
            state.locked -= proposal.coins();
        }
        state
    }

    fn propose(&self, mut state: State, party: usize, text: Text) -> State {
        let replaced = state.pending[party];
        if self.has(ReplacedProposalStays) {
            state.pending.swap(party, REPLACED);
            // A proposer that replaces its proposal no longer wants it.
            state.pending[REPLACED] =
                replaced.map(|old| Proposal { meant: old.meant.filter(|_| party != HONEST), ..old });
        }
        state = self.forget(state, party);
        let kept = replaced.filter(|_| self.has(SignatureOutlivesProposal));
        let mut is_signed = kept.map_or([false; 2], |old| old.is_signed);
        is_signed[party] = true;
        let meant = (party == HONEST).then_some(text);
        let proposal = Proposal { text, is_signed, has_owner: false, has_referee: false, meant };
        state.pending[party] = Some(proposal);
        State { proposals: state.proposals + 1, locked: state.locked + proposal.coins(), ..state }
    }

    /// Records a change to a proposal's signatures, and puts it in force if it waits for no one.
    fn sign(&self, mut state: State, slot: usize, signed: Proposal) -> State {
        let before = state.pending[slot].replace(signed).unwrap();
        state.locked = state.locked + signed.coins() - before.coins();
        let text = signed.text;
        let is_source = text.change == Change::Source;
        let has_stand_in = signed.has_referee && (is_source || self.has(RefereeSignsAnything));
        let is_too_late = text.change == Change::Price && text.was_decided != state.is_decided;
        let undoes_notice = text.change == Change::MorePeriods && text.had_notice != state.has_notice;
        let is_complete = (has_stand_in || signed.is_signed == [true; 2])
            && (!is_source || signed.has_owner || self.has(OwnerIsNotAsked))
            && (!is_too_late || self.has(ReachesIntoDecidedPeriod))
            && (!undoes_notice || self.has(UndoesNotice));
        if !is_complete {
            return state;
        }

        let is_wanted = signed.meant == Some(text) || (is_source && signed.has_referee);
        if !is_wanted || text.replaces != state.version || (is_source && !signed.has_owner) || undoes_notice {
            state.broken = Some(Promise::Consent);
        } else if is_too_late {
            state.broken = Some(Promise::BilledOnce);
        }
        state.pending[slot] = None;
        state.locked -= signed.coins();
        state.version += 1;
        if self.has(OtherProposalSurvives) { state } else { self.forget_all(state) }
    }

    fn forget_all(&self, state: State) -> State {
        [HOSTILE, HONEST, REPLACED].into_iter().fold(state, |state, slot| self.forget(state, slot))
    }

    /// Returns what the honest party can do about the hostile party's proposal.
    fn answers(&self, state: State, proposal: Proposal) -> Vec<State> {
        let mut next = Vec::new();
        if state.reviewed.is_none() && !proposal.text.is_garbled {
            next.push(State { reviewed: Some(proposal.text), ..state });
        }
        if state.reviewed.is_some_and(|text| text.number == proposal.text.number) && !state.has_refused {
            next.push(self.sign(state, HOSTILE, Proposal { is_signed: [true; 2], meant: state.reviewed, ..proposal }));
            let is_signed = [true, proposal.is_signed[HONEST] && self.has(RefusalKeepsSignature)];
            let state = State { has_refused: true, ..state };
            next.push(self.sign(state, HOSTILE, Proposal { is_signed, meant: None, ..proposal }));
        }
        if self.has(HashCanBeProposedAgain) && state.proposals < PROPOSALS {
            next.push(self.propose(state, HOSTILE, Text { is_garbled: true, ..proposal.text }));
        }
        next
    }
}

impl Model for Amendments {
    type State = State;

    fn is_over(&self, state: State) -> Result<bool, Promise> {
        match state.broken {
            Some(promise) => Err(promise),
            None if state.has_ended && state.locked != 0 => Err(Promise::MoneyReturns),
            None => Ok(state.has_ended),
        }
    }

    fn successors(&self, state: State) -> Vec<State> {
        // In the end, all proposals expire.
        let locked = self.forget_all(state).locked;
        let mut next = vec![State { has_ended: true, locked, ..State::default() }];
        next.extend([State { is_decided: true, ..state }, State { has_notice: true, ..state }]);
        for change in [Change::Price, Change::MorePeriods, Change::Source] {
            let text = Text {
                number: state.proposals,
                change,
                replaces: state.version,
                is_garbled: false,
                was_decided: state.is_decided,
                had_notice: state.has_notice,
            };
            if state.proposals < PROPOSALS {
                next.extend([HOSTILE, HONEST].map(|party| self.propose(state, party, text)));
            }
        }
        for (slot, proposal) in state.pending.into_iter().enumerate() {
            let Some(proposal) = proposal else { continue };
            let is_signed = [true, proposal.is_signed[HONEST]];
            next.push(self.forget(state, slot));
            next.push(self.sign(state, slot, Proposal { is_signed, ..proposal }));
            next.push(self.sign(state, slot, Proposal { has_owner: true, ..proposal }));
            next.push(self.sign(state, slot, Proposal { has_referee: true, ..proposal }));
            if slot == HOSTILE {
                next.extend(self.answers(state, proposal));
            }
        }
        next
    }
}

#[test]
fn only_what_the_honest_party_has_signed_comes_into_force() {
    assert_eq!(explore([Amendments(None)]).err(), None);
}

#[test]
fn each_planted_fault_breaks_its_promise() {
    let cases: [(Promise, &[Fault]); 4] = [
        (Promise::Consent, &[SignatureOutlivesProposal, ReplacedProposalStays, OtherProposalSurvives, UndoesNotice]),
        (Promise::Consent, &[RefusalKeepsSignature, HashCanBeProposedAgain, OwnerIsNotAsked, RefereeSignsAnything]),
        (Promise::BilledOnce, &[ReachesIntoDecidedPeriod]),
        (Promise::MoneyReturns, &[PaymentIsKept]),
    ];
    for (promise, faults) in cases {
        for fault in faults {
            assert_eq!(explore([Amendments(Some(*fault))]), Err(promise), "{fault:?}");
        }
    }
}
