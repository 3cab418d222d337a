"""What happens to agreements and sinks. See agent.md and sinks.md in docs/reference."""
import invariants

from .registry import PARTIES, procedure


@procedure()
def end_public_agreement(consortium):
    consortium.agree_on_the_past(consortium.site.public)


@procedure()
def end_private_agreement(consortium):
    consortium.agree_on_the_past(consortium.site.private)


@procedure()
def dispute(consortium):
    """A customer without a node states nothing, so the default arbiter must rule."""
    outsider = consortium.bystander.new_key(consortium.scope.path / "outsiders", f"outsider-{len(consortium.agreements)}")
    consortium.agree_on_the_past(consortium.site.public, outsider=outsider, waitingTime="3s", responseTime="10s")


@procedure(of=PARTIES)
def break_sink(consortium, member):
    member.sink.is_accepting = False
    invariants.check_says_so(consortium, member.node, "PervadeSinkFailing", "FAILING: the target")
    member.sink.is_accepting = True
