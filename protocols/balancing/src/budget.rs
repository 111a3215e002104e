//! Retry throttling with a token bucket that failures drain (gRPC A6).

use super::config::Budget;

/// One token, in the thousandths that the balance is stored in.
const TOKEN: u64 = 1000;

/// A balancer's retry token bucket.
#[derive(Clone, Debug)]
pub(super) struct Tokens {
    budget: Budget,
    left: u64,
}

impl Tokens {
    pub(super) fn new(budget: Budget) -> Tokens {
        let left = match budget {
            Budget::None => 0,
            Budget::Tokens { max, .. } => u64::from(max) * TOKEN,
        };
        Tokens { budget, left }
    }

    /// Returns true if the budget allows a retry.
    pub(super) fn allow(&self) -> bool {
        match self.budget {
            Budget::None => true,
            Budget::Tokens { max, .. } => self.left * 2 > u64::from(max) * TOKEN,
        }
    }

    /// Refunds part of a token after a success, or deducts one token after a failure.
    pub(super) fn ended(&mut self, well: bool) {
        let Budget::Tokens { max, ratio } = self.budget else { return };
        let back = u64::from(ratio.as_ppm()) * TOKEN / 1_000_000;
        self.left = match well {
            true => (self.left + back).min(u64::from(max) * TOKEN),
            false => self.left.saturating_sub(TOKEN),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::*;

    #[test]
    fn half_of_the_tokens_have_to_be_left() {
        let mut tokens = Tokens::new(Budget::Tokens { max: 10, ratio: Ratio::ppm(100_000) });
        for _ in 0..4 {
            tokens.ended(false);
            assert!(tokens.allow());
        }
        tokens.ended(false);
        assert!(!tokens.allow(), "only five of ten tokens remain");
        tokens.ended(true);
        assert!(tokens.allow(), "a success refunds a tenth of a token");
        (0..100).for_each(|_| tokens.ended(false));
        (0..50).for_each(|_| tokens.ended(true));
        assert!(!tokens.allow());
    }
}
