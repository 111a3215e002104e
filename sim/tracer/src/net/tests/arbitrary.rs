//! Tests the network stack with random sequences of socket calls, since a program may make any of
//! them.

use super::*;
use crate::ipc::{ClientAction, ClientId};

fn random_address(random: &mut Random) -> SocketAddrV4 {
    let hosts = [CLIENT, *SERVER.ip(), Ipv4Addr::LOCALHOST, Ipv4Addr::UNSPECIFIED];
    SocketAddrV4::new(hosts[random.below(4) as usize], [0, 80, 80, 81][random.below(4) as usize])
}

fn random_call(stack: &mut Stack, open: &mut Vec<SocketId>, random: &mut Random) {
    if open.len() < 6 {
        let id = stack.open(Protocol::Tcp, random.below(4) == 0);
        let shared = random.below(2) == 0;
        configure(stack, id, |options| options.reuse_port = shared);
        if random.below(3) == 0 && stack.bind(id, ANY).is_ok() {
            _ = stack.listen(id, 2);
        }
        return open.push(id);
    }
    let index = random.below(open.len() as u64) as usize;
    let (id, size) = (open[index], 1 << random.below(17));
    match random.below(24) {
        0 => _ = stack.bind(id, random_address(random)),
        1..=5 => _ = stack.connect(id, random_address(random)),
        6..=9 => open.extend(stack.accept(id)),
        10..=14 => _ = write(stack, id, &vec![0; size]),
        15..=18 => _ = read(stack, id, size),
        19 => _ = stack.shutdown(id, random.below(2) == 0, random.below(2) == 0),
        20 => stack.close(open.swap_remove(index)),
        21 if size < 16 => stack.disconnect(id),
        21 => _ = stack.status(id),
        22 => _ = stack.listen(id, 1),
        _ => configure(stack, id, |options| {
            options.request_receive_buffer(size);
            (options.keepalive, options.keepalive_idle) = (size > 256, SECOND);
            options.user_timeout = (size < 8).then_some(SECOND);
            options.reset_on_close = size == 64;
        }),
    }
}

#[test]
fn no_sequence_of_calls_panics_or_leaks() {
    for seed in 0..100 {
        let (mut link, mut random) = (Link::new(seed), Random::new(seed));
        (link.loss_percent, link.duplicate_percent, link.jitter) = (10, 20, 300 * MILLISECOND);
        let (mut on_client, mut on_server) = (Vec::new(), Vec::new());
        for step in 0..1000 {
            random_call(&mut link.client, &mut on_client, &mut random);
            random_call(&mut link.server, &mut on_server, &mut random);
            let from = Ipv4Addr::new(10, 1, 0, 1);
            let action = match step % 50 {
                0 => Some(ClientAction::Connect { from, port: 80 }),
                10 => Some(ClientAction::Send(vec![0; 9000])),
                40 if seed % 2 == 0 => Some(ClientAction::Reset),
                _ => None,
            };
            if let Some(action) = action {
                link.server.client(ClientId(step / 50), action);
            }
            if random.below(4) == 0 {
                link.run(random.below(SECOND / 2));
            }
        }
        on_client.into_iter().for_each(|id| link.client.close(id));
        on_server.into_iter().for_each(|id| link.server.close(id));
        link.run(2000 * SECOND);
        for stack in [&link.client, &link.server] {
            assert!(stack.sockets.iter().next().is_none(), "seed {seed}: {:?}", stack.sockets);
            assert!(stack.ports.is_empty() && stack.tuples.is_empty(), "seed {seed}");
            assert_eq!(stack.next_deadline(), None, "seed {seed}");
        }
    }
}
