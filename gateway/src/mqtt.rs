//! MQTT 5, and 3.1.1 where a broker speaks no more, with quality of service 1.
//!
//! Reading a property takes the first message of its topic, a retained one at once. A command is published. It is done when
//! the broker has it and somebody listens, or, if the form names a topic for responses (`mqv:responseTopic`), when the thing
//! answers there. The idempotency key travels as correlation data (MQTT 5), or as a member of a JSON object (3.1.1), and a
//! response repeats it in the same place.
mod connection;
mod follow;
mod packets;
mod route;

use crate::{
    error::Failure,
    exchange::{Exchange, Reach, Response},
    limits,
    policy::{Admitted, Policy},
    subscription::Line,
    thing::Operation,
    wire,
};
use bytes::Bytes;
use connection::Connection;
use packets::{Greeting, Incoming, Post, Refusal, Version};
use rand::Rng;
use route::Route;
use std::convert::Infallible;

const SESSION_WAS_LOST: &str =
    "the broker has lost the gateway's session, and what it had queued: turn its persistence on";

/// Performs an exchange.
///
/// # Errors
/// [`Failure`] with the code that the chain is told.
pub(crate) async fn perform(reach: &Reach, admitted: &Admitted, exchange: &Exchange) -> Result<Response, Failure> {
    let topic = topic(admitted)?;
    let response_topic = response_topic(&reach.policy, admitted, exchange)?;
    let greeting = Greeting {
        client_id: format!("pv{:020x}", rand::rng().random::<u64>()),
        login: reach.policy.login(admitted.target(), &exchange.form.security)?,
        keeps_session: false,
        payload_bytes_max: limits::ANSWER_BYTES_MAX,
    };
    let (mut connection, _) = open(reach, admitted, &greeting).await?;
    let answer = if exchange.operation == Operation::ReadProperty {
        read(&mut connection, &topic).await
    } else {
        command(&mut connection, exchange, topic, response_topic).await
    };
    connection.close().await;
    answer
}

async fn read(connection: &mut Connection, topic: &str) -> Result<Response, Failure> {
    connection.subscribe(topic).await?;
    loop {
        match connection.next().await? {
            Incoming::Post(post) if is_topic(&post.topic, topic) => return answer(post),
            Incoming::TooLarge { .. } => return Err(Failure::too_large()),
            Incoming::Refused(reason) => return Err(Failure::refused_by_broker(&reason)),
            _ => {}
        }
    }
}

async fn command(
    connection: &mut Connection,
    exchange: &Exchange,
    topic: String,
    response_topic: Option<String>,
) -> Result<Response, Failure> {
    if let Some(topic) = &response_topic {
        connection.subscribe(topic).await?;
        loop {
            match connection.next().await? {
                Incoming::Subscribed => break,
                Incoming::Refused(reason) => return Err(Failure::refused_by_broker(&reason)),
                // Somebody else's response.
                _ => {}
            }
        }
    }
    let retain = exchange.form.terms.get("mqv:retain") == Some(&serde_json::Value::Bool(true));
    let payload = match connection.version() {
        Version::V5 => exchange.body.clone(),
        Version::V311 => exchange.body_with_key(),
    };
    let id = connection
        .publish(Post {
            topic,
            payload: payload.unwrap_or_default().into(),
            retain,
            dup: false,
            id: 0,
            content_type: Some(exchange.form.content_type.clone()),
            response_topic: response_topic.clone(),
            correlation: Some(Bytes::copy_from_slice(&exchange.key)),
        })
        .await?;
    loop {
        match connection.next().await? {
            Incoming::Published { id: of } if of == id && response_topic.is_none() => return answer(Post::default()),
            // The broker has it, and keeps it for those who ask later.
            Incoming::Unheard if retain && response_topic.is_none() => return answer(Post::default()),
            Incoming::Unheard if retain => {}
            Incoming::Unheard => return Err(Failure::unreachable("nobody listens to the thing's topic")),
            Incoming::Refused(reason) => return Err(Failure::refused_by_broker(&reason)),
            Incoming::TooLarge { .. } => return Err(Failure::too_large()),
            Incoming::Post(post) if response_topic.as_ref().is_some_and(|topic| is_topic(&post.topic, topic)) => {
                let is_mine = match connection.version() {
                    Version::V5 => post.correlation.as_deref() == Some(&exchange.key[..]),
                    Version::V311 => exchange.is_named_in(&post.payload),
                };
                if is_mine {
                    return answer(post);
                }
            }
            _ => {}
        }
    }
}

/// Follows a topic until the connection fails, in a session that the broker keeps under `session`.
///
/// # Errors
/// [`Failure`], always.
pub(crate) async fn follow(
    reach: &Reach,
    admitted: &Admitted,
    exchange: &Exchange,
    session: &str,
    line: &mut Line,
) -> Result<Infallible, Failure> {
    let route = Route::new(&reach.policy, admitted.target(), exchange.form.filter.clone(), line)?;
    let greeting = Greeting {
        client_id: route.session(session),
        login: reach.policy.login(admitted.target(), &exchange.form.security)?,
        keeps_session: true,
        payload_bytes_max: route.payload_bytes_max(),
    };
    let opening = async {
        let (mut connection, was_kept) = open(reach, admitted, &greeting).await?;
        if std::mem::replace(&mut line.had_session, true) && !was_kept {
            line.loss = Some(SESSION_WAS_LOST);
        }
        // Also in a session that was kept: the rights to it may be gone.
        route.subscribe(&mut connection, line).await?;
        Ok::<_, Failure>(connection)
    };
    let limit = reach.policy.config().attempt_timeout;
    let connection = tokio::time::timeout(limit, opening).await.map_err(|_| Failure::timeout())??;
    follow::run(connection, route, line).await
}

/// Opens a connection in the newest version that the broker speaks.
async fn open(reach: &Reach, admitted: &Admitted, greeting: &Greeting) -> Result<(Connection, bool), Failure> {
    for version in [Version::V5, Version::V311] {
        let wire = wire::connect(reach, admitted).await?;
        match Connection::open(wire, version, greeting).await {
            Ok(opened) => return Ok(opened),
            Err(Refusal::Failed(failure)) => return Err(failure),
            Err(Refusal::OtherVersion) => {}
        }
    }
    Err(Failure::unsupported("the broker speaks neither MQTT 5 nor 3.1.1"))
}

/// The topic of a target, whose path holds it.
fn topic(admitted: &Admitted) -> Result<String, Failure> {
    Ok(admitted.target().names()?.join("/"))
}

/// Whether a message of this topic is one of the topic that was asked for. RabbitMQ keeps topics with dots in the place of slashes, and
/// gives every dot back as a slash.
fn is_topic(came: &str, asked: &str) -> bool {
    came == asked || came == asked.replace('.', "/")
}

/// Where the thing answers, if the form says; the operator's rules hold for it too.
fn response_topic(policy: &Policy, admitted: &Admitted, exchange: &Exchange) -> Result<Option<String>, Failure> {
    let Some(topic) = exchange.form.term("mqv:responseTopic") else { return Ok(None) };
    let mut target = admitted.target().clone();
    target.name_topic(topic)?;
    policy.list(&target)?;
    Ok(Some(topic.to_owned()))
}

fn answer(post: Post) -> Result<Response, Failure> {
    if post.payload.len() > limits::ANSWER_BYTES_MAX {
        return Err(Failure::too_large());
    }
    Ok(Response { content_type: post.content_type, body: post.payload, is_retained: post.retain })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_may_come_back_with_slashes_for_dots() {
        for (came, is_it) in [("plant/10.1/t", true), ("plant/10/1/t", true), ("plant/10-1/t", false), ("plant", false)]
        {
            assert_eq!(is_topic(came, "plant/10.1/t"), is_it, "{came}");
        }
        assert!(!is_topic("plant/10.1/t", "plant/10/1/t"));
    }
}
