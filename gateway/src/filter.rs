//! MQTT topic filters with placeholders, such as a fleet's `application/+/device/{{EUI}}/event/up`. The topic of a
//! single thing is a filter without wildcards.
use crate::error::Failure;
use pervade_contracts::fleet::split_placeholder;

/// Placeholder names and the values that they have in a topic.
pub type Variables = Vec<(String, String)>;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Level {
    Exactly(String),
    Any,
    Variable { before: String, name: String, after: String },
}

/// An MQTT topic filter in which each level is a literal, `+`, or text with one placeholder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TopicFilter(Vec<Level>);

impl TopicFilter {
    /// Parses a topic filter.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if a level has two placeholders, because their boundary would be ambiguous.
    pub(crate) fn parse(topic: &str) -> Result<Self, Failure> {
        let level = |text: &str| match split_placeholder(text) {
            Some((.., after)) if split_placeholder(after).is_some() => {
                Err(Failure::malformed(format!("{text}: a topic level may contain only one placeholder")))
            }
            Some((before, name, after)) => {
                Ok(Level::Variable { before: before.into(), name: name.into(), after: after.into() })
            }
            None if text == "+" => Ok(Level::Any),
            None => Ok(Level::Exactly(text.into())),
        };
        topic.split('/').map(level).collect::<Result<_, _>>().map(Self)
    }

    /// Returns the levels of the filter, with `None` for wildcards and placeholders.
    pub(crate) fn levels(&self) -> impl Iterator<Item = Option<&str>> {
        self.0.iter().map(|level| match level {
            Level::Exactly(text) => Some(text.as_str()),
            _ => None,
        })
    }

    /// Matches a topic against the filter. Returns the placeholder values, or `None` if the topic does not match.
    pub(crate) fn captures(&self, topic: &str) -> Option<Variables> {
        let (mut texts, mut variables) = (topic.split('/'), Variables::new());
        for level in &self.0 {
            let text = texts.next()?;
            match level {
                Level::Exactly(literal) if literal == text => {}
                // RabbitMQ replaces every dot in a topic with a slash.
                Level::Exactly(literal) => {
                    let mut parts = literal.split('.');
                    if parts.next() != Some(text) || !parts.all(|part| texts.next() == Some(part)) {
                        return None;
                    }
                }
                Level::Any => {}
                Level::Variable { before, name, after } => {
                    let value = text.strip_prefix(before.as_str())?.strip_suffix(after.as_str())?;
                    match variables.iter().find(|(known, _)| known == name) {
                        Some((_, known)) if known != value => return None,
                        Some(_) => {}
                        None => variables.push((name.clone(), value.to_owned())),
                    }
                }
            }
        }
        texts.next().is_none().then_some(variables)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_placeholder_values_from_topic() {
        let filter = TopicFilter::parse("v1.0/+/shelly-{{MAC}}/{{MAC}}/up").unwrap();
        assert_eq!(filter.levels().collect::<Vec<_>>(), [Some("v1.0"), None, None, None, Some("up")]);
        for topic in ["v1.0/a/shelly-07/07/up", "v1/0/a/shelly-07/07/up"] {
            assert_eq!(filter.captures(topic), Some(vec![("MAC".into(), "07".into())]));
        }
        for other in
            ["v1.0/a/plug-07/07/up", "v1.0/a/shelly-07/08/up", "v1.0/a/shelly-07/07", "v1.0/a/shelly-07/07/up/x"]
        {
            assert_eq!(filter.captures(other), None, "{other}");
        }
        assert!(TopicFilter::parse("a/{{A}}-{{B}}").is_err());
    }
}
