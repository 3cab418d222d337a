//! [`TopicFilter`]: the topics of a fleet, `application/+/device/{{EUI}}/event/up`, or the one topic of a single thing.
use crate::error::Failure;
use pervade_contracts::fleet::split_placeholder;

/// Names of placeholders, and what a topic has in their places.
pub type Variables = Vec<(String, String)>;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Level {
    Exactly(String),
    Any,
    Variable { before: String, name: String, after: String },
}

/// MQTT topics whose levels may be `+`, or hold one placeholder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TopicFilter(Vec<Level>);

impl TopicFilter {
    /// # Errors
    /// Malformed if a level has two placeholders: nobody could tell where one ends.
    pub(crate) fn parse(topic: &str) -> Result<Self, Failure> {
        let level = |text: &str| match split_placeholder(text) {
            Some((.., after)) if split_placeholder(after).is_some() => {
                Err(Failure::malformed(format!("{text}: a level of a topic may have one placeholder only")))
            }
            Some((before, name, after)) => {
                Ok(Level::Variable { before: before.into(), name: name.into(), after: after.into() })
            }
            None if text == "+" => Ok(Level::Any),
            None => Ok(Level::Exactly(text.into())),
        };
        topic.split('/').map(level).collect::<Result<_, _>>().map(Self)
    }

    /// Its levels; `None` for those that stand for many.
    pub(crate) fn levels(&self) -> impl Iterator<Item = Option<&str>> {
        self.0.iter().map(|level| match level {
            Level::Exactly(text) => Some(text.as_str()),
            _ => None,
        })
    }

    /// What a topic has for the placeholders; `None`: it is none of these topics.
    pub(crate) fn read(&self, topic: &str) -> Option<Variables> {
        let (mut texts, mut variables) = (topic.split('/'), Variables::new());
        for level in &self.0 {
            let text = texts.next()?;
            match level {
                Level::Exactly(wanted) if wanted == text => {}
                // RabbitMQ gives every dot back as a slash.
                Level::Exactly(wanted) => {
                    let mut parts = wanted.split('.');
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
    fn a_topic_gives_the_values_of_its_placeholders() {
        let filter = TopicFilter::parse("v1.0/+/shelly-{{MAC}}/{{MAC}}/up").unwrap();
        assert_eq!(filter.levels().collect::<Vec<_>>(), [Some("v1.0"), None, None, None, Some("up")]);
        for topic in ["v1.0/a/shelly-07/07/up", "v1/0/a/shelly-07/07/up"] {
            assert_eq!(filter.read(topic), Some(vec![("MAC".into(), "07".into())]));
        }
        for other in
            ["v1.0/a/plug-07/07/up", "v1.0/a/shelly-07/08/up", "v1.0/a/shelly-07/07", "v1.0/a/shelly-07/07/up/x"]
        {
            assert_eq!(filter.read(other), None, "{other}");
        }
        assert!(TopicFilter::parse("a/{{A}}-{{B}}").is_err());
    }
}
