//! Tests of checks and searches with two nodes that count seconds.

use squall::prelude::*;

struct Ticker(u64);

impl Node for Ticker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::secs(1));
        cx.broadcast(());
        let dice = [cx.random().below(16), cx.random().below(16)];
        cx.always("no-double", cx.id().index() > 0 || self.0 > 0 || dice != [3, 3]);
        cx.work(Span::millis(50 + u64::from(cx.id().raw())));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.0 += if cx.chance("skip") { 100 } else { 1 };
        self.on_start(cx);
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

struct Ticking<M>(M);

impl<M: squall::engine::protocol::Service> Protocol for Ticking<M> {
    type Config = ();
    type Node = Ticker;
    type Model = M;
    const NAME: &'static str = "ticker";
    const CONSISTENCY: Consistency = Consistency::Convergent;
    const CHANCES: &'static [&'static str] = &["skip"];

    fn node((): &(), _: Boot) -> Ticker {
        Ticker(0)
    }

    fn ask(_: Request<M>, cluster: &Cluster<'_>) -> (NodeId, ()) {
        (cluster.any(), ())
    }

    fn answer((): ()) -> Option<Reply<M>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        let ticks = |world: &dyn World<Self>| world.node(NodeId::node(1)).map(|node| node.0);
        Properties::<Self>::none()
            .eventually_always("not-9", "", move |it, _| ticks(it).is_some_and(|ticks| ticks != 9))
            .eventually("no-skip", "", move |it, _| ticks(it).is_some_and(|ticks| ticks < 100))
            .eventually("on-time", "", move |it, _| ticks(it) >= Some(3))
    }
}

fn ticker(duration: &str, calm: &str) -> squall::Check {
    let text =
        format!("scenario = {{ duration = '{duration}', calm = '{calm}' }}\ncluster.nodes = 2");
    squall::check::<Ticking<NoClients>>().scenario(&text).set("budget={down=0,wiped=0}").seed(0)
}

#[test]
#[should_panic(expected = "the model `Set` does not support `convergent`")]
fn level_that_the_model_lacks_is_refused() {
    let check = squall::check::<Ticking<squall::models::Set>>().seed(0);
    check.scenario("[cluster]\nnodes = 2\nclients = 1").holds();
}

#[test]
fn eventually_always_ignores_only_early_lapses_and_busy_nodes() {
    ticker("9500ms", "8s").finds("not-9");
    ticker("11s", "8s").finds("not-9");
    ticker("13s", "8s").holds();
}

#[test]
fn fault_points_and_late_timers_are_deviations_on_request() {
    for property in ["no-skip", "on-time"] {
        let check = ticker("3200ms", "500ms").set(&format!("checks.eventually=['{property}']"));
        let covered = check.clone().exhaustive(1).holds().describe(true);
        assert!(covered.concat().contains("not varied: cx.chance, late timers, cx.random"));
        check.exhaustive(1).node_deviations().finds(property);
    }
}

#[test]
fn each_small_random_choice_is_one_deviation() {
    let check = ticker("20ms", "10ms").set("checks.eventually=[]");
    check.clone().exhaustive(1).node_deviations().holds();
    check.exhaustive(2).node_deviations().finds("no-double");
}
