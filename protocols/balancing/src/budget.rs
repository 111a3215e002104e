//! Retry throttling with a token bucket that failures drain (gRPC A6).

use super::config::Budget;

/// One token, in the thousandths that the balance is stored in.
const TOKEN: u64 = 1000;

/// A balancer's retry token bucket.
#[derive(Clone, Debug)]
pub(super) struct RetryTokens {
    budget: Budget,
    balance: u64,
}

impl RetryTokens {
    pub(super) fn new(budget: Budget) -> RetryTokens {
        let balance = match budget {
            Budget::None => 0,
            Budget::Tokens { max, .. } => u64::from(max) * TOKEN,
        };
        RetryTokens { budget, balance }
    }

    /// Returns true if the budget allows a retry.
    pub(super) fn allows_retry(&self) -> bool {
        match self.budget {
            Budget::None => true,
            Budget::Tokens { max, .. } => self.balance * 2 > u64::from(max) * TOKEN,
        }
    }

    /// Refunds part of a token after a success, or deducts one token after a failure.
    pub(super) fn record_result(&mut self, succeeded: bool) {
        let Budget::Tokens { max, ratio } = self.budget else { return };
        let refund = u64::from(ratio.as_ppm()) * TOKEN / 1_000_000;
        self.balance = match succeeded {
            true => (self.balance + refund).min(u64::from(max) * TOKEN),
            false => self.balance.saturating_sub(TOKEN),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::*;

    #[test]
    fn retry_requires_more_than_half_of_tokens() {
        let mut tokens = RetryTokens::new(Budget::Tokens { max: 10, ratio: Ratio::ppm(100_000) });
        for _ in 0..4 {
            tokens.record_result(false);
            assert!(tokens.allows_retry());
        }
        tokens.record_result(false);
        assert!(!tokens.allows_retry(), "only five of ten tokens remain");
        tokens.record_result(true);
        assert!(tokens.allows_retry(), "a success refunds a tenth of a token");
        (0..100).for_each(|_| tokens.record_result(false));
        (0..50).for_each(|_| tokens.record_result(true));
        assert!(!tokens.allows_retry());
    }
}
