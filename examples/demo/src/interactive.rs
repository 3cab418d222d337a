//! The interactive prompt that follows the stories, at which the user can inject faults.
use crate::network::DemoNetwork;
use eyre::ContextCompat;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

const HELP: &str = "  cut      disconnect the gateways from the MQTT broker\n  \
    restore  reconnect the gateways to the MQTT broker\n  \
    lie      make one more gateway see a wrong shipping price\n  \
    honest   make all gateways see the correct price again\n  \
    kill N   kill validator N (1 to 3); the chain halts while two are down\n  \
    start N  restart validator N\n  \
    quit     stop the network and exit";

/// Executes commands from standard input until `quit` or the end of the input.
///
/// # Errors
/// Returns an error if standard input cannot be read.
pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    println!("\nType a command to inject a fault, and watch the effect at {}\n{HELP}", network.explorer_url());
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        if line.trim() == "quit" {
            break;
        }
        match execute(network, line.trim()).await {
            Ok(message) => println!("  {}", message.trim_start()),
            Err(error) => println!("  {error:#}"),
        }
    }
    Ok(())
}

/// Executes one command and returns the message to print.
async fn execute(network: &mut DemoNetwork, line: &str) -> eyre::Result<&'static str> {
    let validator = |text: &str| {
        text.parse::<usize>().ok().filter(|index| (1..4).contains(index)).wrap_err("The validator must be 1, 2 or 3.")
    };
    Ok(match line.split_once(' ').unwrap_or((line, "")) {
        ("cut", _) => {
            network.link.cut();
            "The link is down. The broker now queues device messages."
        }
        ("restore", _) => {
            network.link.restore();
            "The link is up. The broker delivers any queued messages."
        }
        ("lie", _) => {
            let honest = network.carriers.iter().position(|carrier| carrier.state.lock().response.1 == "420");
            let index = honest.wrap_err("All gateways already see a wrong price.")?;
            network.carriers[index].respond_with(200, &index.to_string());
            "One more gateway now sees a wrong price."
        }
        ("honest", _) => {
            network.carriers.iter().for_each(|carrier| carrier.respond_with(200, "420"));
            "All gateways see the correct price."
        }
        ("kill", index) => {
            network.cluster.kill(validator(index)?)?;
            "The validator was killed."
        }
        ("start", index) => {
            network.cluster.restart_in_place(validator(index)?).await?;
            "The validator is running again."
        }
        _ => HELP,
    })
}
