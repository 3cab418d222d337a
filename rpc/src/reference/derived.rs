//! Derives the schemas of results from the types in `pervade-rpc-types`.
use pervade_rpc_types::{
    AggregatePage, ConsumptionPage, CustomerDevice, EventPage, GatewayStreams, ObservationPage, PrivateDefinition,
    PrivateStaging, PrivateStatus, RegisteredThing, RequestPage, ThingPage, TypedDataDomain,
};
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value};

/// Returns the schemas of the results and of all types in them, by name.
pub(super) fn schemas() -> Map<String, Value> {
    // OpenRPC uses draft 7.
    let mut settings = SchemaSettings::draft07().for_serialize();
    settings.definitions_path = "/components/schemas".into();
    let mut generator = settings.into_generator();
    generator.subschema_for::<AggregatePage>();
    generator.subschema_for::<pervade_rpc_types::ActionRequest>();
    generator.subschema_for::<pervade_rpc_types::AgreementBill>();
    generator.subschema_for::<pervade_rpc_types::AgreementDetails>();
    generator.subschema_for::<pervade_rpc_types::AgreementFilter>();
    generator.subschema_for::<pervade_rpc_types::BillPage>();
    generator.subschema_for::<pervade_rpc_types::AgreementPage>();
    generator.subschema_for::<pervade_rpc_types::AgreementQuery>();
    generator.subschema_for::<pervade_rpc_types::AmendmentRequest>();
    generator.subschema_for::<pervade_rpc_types::BillQuery>();
    generator.subschema_for::<pervade_rpc_types::Mandates>();
    generator.subschema_for::<pervade_rpc_types::MandatesQuery>();
    generator.subschema_for::<ConsumptionPage>();
    generator.subschema_for::<pervade_rpc_types::Correction>();
    generator.subschema_for::<CustomerDevice>();
    generator.subschema_for::<EventPage>();
    generator.subschema_for::<GatewayStreams>();
    generator.subschema_for::<ObservationPage>();
    generator.subschema_for::<pervade_rpc_types::ProposalFilter>();
    generator.subschema_for::<pervade_rpc_types::ProposalPage>();
    generator.subschema_for::<pervade_rpc_types::ProposalRequest>();
    generator.subschema_for::<pervade_rpc_types::VoteRequest>();
    generator.subschema_for::<pervade_rpc_types::NodeRemovalRequest>();
    generator.subschema_for::<pervade_rpc_types::PreparedAction>();
    generator.subschema_for::<pervade_rpc_types::PathExplanation>();
    generator.subschema_for::<PrivateStaging>();
    generator.subschema_for::<PrivateDefinition>();
    generator.subschema_for::<PrivateStatus>();
    generator.subschema_for::<RegisteredThing>();
    generator.subschema_for::<RequestPage>();
    generator.subschema_for::<pervade_rpc_types::GrantPage>();
    generator.subschema_for::<pervade_rpc_types::GrantQuery>();
    generator.subschema_for::<pervade_rpc_types::MappingDraft>();
    generator.subschema_for::<pervade_rpc_types::MappingDraftRequest>();
    generator.subschema_for::<pervade_rpc_types::PreparedThingAction>();
    generator.subschema_for::<pervade_rpc_types::ThingActionRequest>();
    generator.subschema_for::<pervade_rpc_types::ThingSettings>();
    generator.subschema_for::<ThingPage>();
    generator.subschema_for::<TypedDataDomain>();
    generator.subschema_for::<pervade_rpc_types::AgreementReview>();
    generator.subschema_for::<pervade_rpc_types::DraftRequest>();
    generator.subschema_for::<pervade_rpc_types::InvoiceFiles>();
    generator.subschema_for::<pervade_rpc_types::InvoiceRequest>();
    generator.subschema_for::<pervade_rpc_types::ReviewRequest>();
    generator.subschema_for::<pervade_rpc_types::TermsForm>();
    generator.subschema_for::<pervade_rpc_types::TrialRequest>();
    generator.take_definitions(true)
}
