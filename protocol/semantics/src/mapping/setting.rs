//! The settings of a rule or a nested payload: its condition, time and subject.
use super::{condition::Condition, document::Members, selector::CompileContext, subject::Subject, time::Time};
use crate::{error::Error, json::DocumentValue};
use std::{collections::BTreeMap, sync::Arc};

/// The members that a document may define as defaults for all its rules.
pub(crate) const SETTING: [&str; 3] = ["time", "when", "subject"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) when: Option<Arc<Condition>>,
    pub(crate) time: Option<Arc<Time>>,
    pub(crate) subject: Arc<Subject>,
}

/// A cache of the compiled document-level settings.
///
/// Each setting is compiled at most twice: once for rules with `each`, where names resolve differently, and once for
/// the other rules. Without the cache, compile time and memory would grow with the number of rules times the size of
/// the settings.
#[derive(Default)]
pub(crate) struct SettingsCache {
    when: BTreeMap<bool, Arc<Condition>>,
    /// The fields that `when` reads. Formats with fields have no `each`.
    pub(super) when_fields: Option<Arc<[String]>>,
    time: BTreeMap<bool, Arc<Time>>,
    subject: BTreeMap<bool, Arc<Subject>>,
}

impl Setting {
    /// Compiles the settings in `members`, falling back to the defaults in `document`.
    pub(crate) fn compile(
        members: Members<'_>,
        document: Members<'_>,
        context: &mut CompileContext<'_>,
    ) -> Result<Self, Error> {
        let when = compile_setting(
            "when",
            members,
            document,
            context,
            |shared| &mut shared.when,
            |value, at, context| Condition::compile(value, at, context, 0),
        )?;
        let time = compile_setting("time", members, document, context, |shared| &mut shared.time, Time::compile)?;
        let subject =
            compile_setting("subject", members, document, context, |shared| &mut shared.subject, Subject::compile)?;
        Ok(Self { when, time, subject: subject.unwrap_or_else(|| Arc::new(Subject::Default)) })
    }
}

type Compile<T> = fn(&DocumentValue, &str, &mut CompileContext<'_>) -> Result<T, Error>;

/// Compiles one setting from the rule's members, or else from the document's.
fn compile_setting<T>(
    name: &str,
    members: Members<'_>,
    document: Members<'_>,
    context: &mut CompileContext<'_>,
    shared: fn(&mut SettingsCache) -> &mut BTreeMap<bool, Arc<T>>,
    compile: Compile<T>,
) -> Result<Option<Arc<T>>, Error> {
    if let Some(value) = members.get(name) {
        return compile(value, &members.at(name), context).map(|own| Some(Arc::new(own)));
    }
    let Some(value) = document.get(name) else { return Ok(None) };
    let in_each = context.in_each;
    if let Some(known) = shared(&mut context.shared).get(&in_each) {
        return Ok(Some(known.clone()));
    }
    let compiled = Arc::new(compile(value, &document.at(name), context)?);
    shared(&mut context.shared).insert(in_each, compiled.clone());
    Ok(Some(compiled))
}
