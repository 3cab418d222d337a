//! The persistent session of a subscription, from its first connection to its deletion.
use super::{broker::Broker, connection::MqttConnection, route::Route, subscriber::Subscriber};
use crate::{binding::Call, error::Failure, limits, subscription::SubscriptionSink};
use std::convert::Infallible;
use tokio::time::timeout;

const SESSION_LOST_WARNING: &str = "broker lost the gateway's session and its queued messages; enable persistence on the broker or raise its session expiry";

const CLEAN_SESSION_WARNING: &str =
    "messages were lost while the gateway was reconnecting, because session_seconds is 0";

/// Subscribes to a topic in the persistent session `session` and delivers messages until the connection fails.
///
/// # Errors
/// Returns the [`Failure`] that ended the connection.
pub(super) async fn subscribe(
    call: Call<'_>,
    session: &str,
    sink: &mut SubscriptionSink,
) -> Result<Infallible, Failure> {
    let Call { context, admitted, exchange } = call;
    let route = Route::new(&context.policy, admitted.target(), &exchange.form, &mut sink.sparkplug)?;
    let opening = async {
        let broker = Broker::of(call);
        let mut connection = open(&broker, &route.session(session), sink).await?;
        let had_session = std::mem::replace(&mut sink.had_session, true);
        if (had_session || sink.known_endpoint == Some(sink.connection.endpoint)) && !sink.connection.is_resumed {
            sink.loss = Some(if broker.keeps_sessions() { SESSION_LOST_WARNING } else { CLEAN_SESSION_WARNING });
        }
        // Subscribe even in a resumed session, because the permission may have been revoked.
        route.subscribe(&mut connection, sink).await?;
        Ok::<_, Failure>(connection)
    };
    let limit = context.policy.config().attempt_timeout;
    let connection = timeout(limit, opening).await.map_err(|_| Failure::timeout())??;
    Subscriber::new(connection, route, sink).run().await
}

/// Delivers what the broker has queued in a session, and then deletes the session.
///
/// # Errors
/// Returns the [`Failure`] that ended the connection early.
pub(super) async fn drain(call: Call<'_>, session: &str, sink: &mut SubscriptionSink) -> Result<(), Failure> {
    let Call { context, admitted, exchange } = call;
    let route = Route::new(&context.policy, admitted.target(), &exchange.form, &mut sink.sparkplug)?;
    let name = route.session(session);
    let broker = Broker::of(call);
    let limit = context.policy.config().attempt_timeout;
    let connection = timeout(limit, open(&broker, &name, sink)).await.map_err(|_| Failure::timeout())??;

    let is_empty = if sink.connection.is_resumed {
        Subscriber::new(connection, route, sink).drain().await?
    } else {
        connection.close().await;
        true
    };
    if is_empty {
        timeout(limit, broker.delete_session(&name)).await.map_err(|_| Failure::timeout())??;
    }
    Ok(())
}

/// Connects in a session, which is replaced first if its backlog is stale.
async fn open(broker: &Broker<'_>, name: &str, sink: &mut SubscriptionSink) -> Result<MqttConnection, Failure> {
    if sink.needs_renewal() {
        Box::pin(broker.delete_session(name)).await?;
        sink.set_renewed();
    }
    let connection = Box::pin(broker.open(Some(name), limits::KEPT_BYTES_MAX)).await?;
    sink.set_resumed(connection.terms().is_session_present);
    Ok(connection)
}
