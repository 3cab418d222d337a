//! The methods for agreements.
use crate::{
    api::{Module, heavy, json},
    params::Arguments,
};
use jsonrpsee::server::RegisterMethodError;
use pervade_agreements::{
    Customer, Viewer, archive_bills, describe_agreement, draft_amendment, draft_offer, list_agreements, list_bills,
    list_mandates, prepare_action, prove_bill, render_invoice, review_offer, show_bill, terms_forms, try_terms,
};
use pervade_rpc_types::{AgreementFilter, CustomTerms};

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getTermsForms", 1, |_, arguments| {
        json(&terms_forms(arguments.optional::<CustomTerms>(0)?.as_ref())?)
    })?;
    heavy(module, "pervade_tryTerms", 1, |api, arguments| {
        json(&try_terms(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_draftAgreement", 1, |api, arguments| {
        json(&draft_offer(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_draftAmendment", 1, |api, arguments| {
        json(&draft_amendment(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_reviewAgreement", 1, |api, arguments| {
        json(&review_offer(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_getInvoice", 1, |api, arguments| {
        json(&render_invoice(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_getAgreements", 1, |api, arguments| {
        let filter: AgreementFilter = arguments.optional(0)?.unwrap_or_default();
        json(&list_agreements(&api.agreements, &viewer(arguments), &filter)?)
    })?;
    heavy(module, "pervade_getBills", 1, |api, arguments| {
        let filter: AgreementFilter = arguments.optional(0)?.unwrap_or_default();
        json(&list_bills(&api.agreements, &viewer(arguments), &filter)?)
    })?;
    heavy(module, "pervade_getAgreement", 1, |api, arguments| {
        json(&describe_agreement(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_prepareAgreementAction", 1, |api, arguments| {
        json(&prepare_action(&api.agreements, &viewer(arguments), &arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_getMandates", 1, |api, arguments| {
        json(&list_mandates(&api.agreements, &arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_getAgreementBill", 1, |api, arguments| {
        json(&show_bill(&api.agreements, &viewer(arguments), &arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_getArchiveBills", 1, |api, arguments| {
        json(&archive_bills(&api.agreements, &viewer(arguments), arguments.required(0)?)?)
    })?;
    heavy(module, "pervade_getAgreementProof", 1, |api, arguments| {
        json(&prove_bill(&api.agreements, &viewer(arguments), &arguments.required(0)?)?)
    })
}

/// Returns what the caller's credential lets it see.
fn viewer(arguments: &Arguments<'_>) -> Viewer {
    let customer = arguments
        .customer
        .as_deref()
        .map(|roles| Customer { devices: roles.devices().collect(), tenancy: roles.tenancy() });
    Viewer { has_private_role: arguments.has_private_role(), customer }
}
