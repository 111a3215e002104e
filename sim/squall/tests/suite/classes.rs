//! A Rust node's fields and notes are not mistaken for those that squall writes itself.

use crate::printing::{assert_contains, panic_message};
use squall::prelude::*;

struct Office(u64);

impl Node for Office {
    type Message = ();
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.broadcast(());
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, (): ()) {
        self.0 += 1;
        cx.work(Span::millis(1));
        cx.note("sets timer by hand");
        cx.always("one-job", self.0 < 2);
    }

    fn view(&self, view: &mut View) {
        view.field("printer_jobs", self.0);
        view.field("scanner_jobs", self.0);
        view.field("prints", self.0);
        view.field("connections", self.0);
    }
}

impl Protocol for Office {
    type Config = ();
    type Node = Office;
    type Model = NoClients;
    const NAME: &'static str = "office";

    fn node((): &(), _: Boot) -> Office {
        Office(0)
    }
}

#[test]
fn failure_shows_fields_and_notes_whatever_their_names() {
    let check = squall::check::<Office>().scenario(scenario! { [cluster] nodes = 3 }).seed(0);
    let message = panic_message(|| {
        check.regressions(concat!(env!("CARGO_TARGET_TMPDIR"), "/classes")).holds();
    });
    let fields = ["printer_jobs", "scanner_jobs", "prints", "connections"];
    fields.iter().for_each(|name| assert_contains(&message, &[&format!("{name} 0 -> 1")]));
    assert_contains(&message, &["· sets timer by hand"]);
}
