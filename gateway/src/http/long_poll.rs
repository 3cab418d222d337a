//! Following over HTTP by long polling (RFC 6202): the thing answers a request when it has news. Nobody keeps what it says between
//! two requests.
use crate::{
    error::{Failure, FailureCode},
    exchange::{Exchange, Response},
    limits,
    subscription::{Line, Window},
};
use std::{convert::Infallible, time::Duration};
use tokio::time::{Instant, sleep_until, timeout};

/// A request is made anew after this: a connection may have died without a word.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// Least time between two requests.
const PERIOD_MIN: Duration = Duration::from_millis(100);
/// The same after an answer without news.
const IDLE_PERIOD_MIN: Duration = Duration::from_secs(1);

/// Asks again and again, until that fails.
pub(super) async fn follow<F>(exchange: &Exchange, ask: impl Fn() -> F, line: &mut Line) -> Result<Infallible, Failure>
where
    F: Future<Output = Result<Response, Failure>>,
{
    let (outlet, mut window, mut last) = (line.outlet(), Window::new(), None);
    loop {
        while window.is_full() {
            window.settled().await;
        }
        let asked = Instant::now();
        let answer = match timeout(WAIT_MAX, ask()).await {
            Ok(Ok(answer)) => Some(answer),
            Ok(Err(failure)) if failure.code != FailureCode::Timeout => return Err(failure),
            _ => None,
        };
        line.established = true;
        // A form that does not say `longpoll` may be that of a server which always answers at once.
        let is_polled = exchange.form.subprotocol.is_none() && asked.elapsed() < IDLE_PERIOD_MIN;
        let is_repeated = |answer: &Response| is_polled && last.as_ref() == Some(&answer.body);
        let Some(answer) = answer.filter(|answer| !answer.body.is_empty() && !is_repeated(answer)) else {
            sleep_until(asked + IDLE_PERIOD_MIN).await;
            continue;
        };
        if answer.body.len() > limits::UPLINK_BYTES_MAX {
            return Err(Failure::too_large_for(limits::UPLINK_BYTES_MAX));
        }
        last = Some(answer.body.clone());
        outlet.room().await?.send(Ok(window.put(answer.body, answer.content_type)));
        sleep_until(asked + PERIOD_MIN).await;
    }
}
