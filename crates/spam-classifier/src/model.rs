//! A model: counts of tokens, combined with Fisher's chi-square method, and a logistic regression over the same tokens.

use std::collections::HashMap;

use crate::Tokens;

/// A model with fewer good messages than this gives no verdict.
pub const MIN_HAM: u32 = 30;
/// A model with fewer spam messages than this gives no verdict.
pub const MIN_SPAM: u32 = 10;
/// A model is computed from at most this many of the newest messages of each class.
pub const MAX_OF_CLASS: usize = 4000;

/// A model that has learned fewer good newsletters than this tends to take newsletters for spam.
const MIN_NEWSLETTERS: usize = 20;
/// The most tokens in a model. Each takes 12 bytes. Ordinary mail stays below this limit.
const MAX_KNOWN: usize = 250_000;
/// The prior: the spam probability of an unknown token, and its strength as a number of messages.
const PRIOR: f64 = 0.52;
const PRIOR_STRENGTH: f64 = 0.1;
/// Tokens whose spam probability is nearer to 0.5 than this are left out of the chi-square combination.
const MIN_DEVIATION: f64 = 0.3;
/// The range of the score that the token counts (chi-square) give. The lower end limits what spam gains from added good words.
const MIN_COUNTS_SCORE: f64 = -2.0;
const MAX_COUNTS_SCORE: f64 = 4.0;
const LEARNING_RATE: f64 = 8.0;
pub(crate) const REGRESSION_WEIGHT: f64 = 0.4;

/// What is known of a token.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct TokenStatistics {
    pub(crate) ham: u16,
    pub(crate) spam: u16,
    pub(crate) weight: f32,
}

/// What was learned from some messages.
#[derive(Debug, PartialEq)]
pub struct Model {
    /// The statistics of each token, sorted by the token's hash.
    tokens: Vec<(u32, TokenStatistics)>,
    bias: f64,
    ham: u32,
    spam: u32,
    pub(crate) is_young: bool,
}

impl Model {
    /// Learns messages, each with whether it is spam; `None` if they are too few.
    ///
    /// Their order does not matter: they are shuffled by their content, because a regression that sees all spam last takes
    /// everything for spam.
    pub fn of(mut messages: Vec<(bool, Tokens)>) -> Option<Self> {
        let spam = messages.iter().filter(|(is_spam, _)| *is_spam).count() as u32;
        let ham = messages.len() as u32 - spam;
        if ham < MIN_HAM || spam < MIN_SPAM {
            return None;
        }
        messages.sort_unstable();
        messages.sort_by_cached_key(|(_, tokens)| {
            tokens
                .scored()
                .iter()
                .fold(0, |sum: u32, hash| sum.wrapping_add(*hash))
        });
        let (mut known, mut bias) = (HashMap::<u32, TokenStatistics>::new(), 0.0);
        for (is_spam, tokens) in &messages {
            let scale = scale(tokens);
            let weights = tokens.scored().iter().filter_map(|hash| known.get(hash));
            let sum: f64 = weights.map(|token| f64::from(token.weight)).sum();
            let step = LEARNING_RATE * (f64::from(*is_spam) - sigmoid(bias + sum * scale));
            bias += step / 10.0;
            for hash in tokens.scored() {
                if known.len() >= MAX_KNOWN && !known.contains_key(hash) {
                    continue;
                }
                let token = known.entry(*hash).or_default();
                token.weight += (step * scale) as f32;
                let count = if *is_spam { &mut token.spam } else { &mut token.ham };
                *count = count.saturating_add(1);
            }
        }
        let mut tokens = Vec::from_iter(known);
        tokens.sort_unstable_by_key(|(hash, _)| *hash);
        let newsletters = messages
            .iter()
            .filter(|(is_spam, tokens)| !is_spam && tokens.is_newsletter());
        Some(Self {
            is_young: newsletters.count() < MIN_NEWSLETTERS,
            tokens,
            bias,
            ham,
            spam,
        })
    }

    /// The memory that the model takes, in bytes.
    pub fn octets(&self) -> usize {
        size_of::<Self>() + size_of_val(self.tokens.as_slice())
    }

    pub(crate) fn token(&self, hash: u32) -> Option<TokenStatistics> {
        let at = self.tokens.binary_search_by_key(&hash, |(hash, _)| *hash).ok()?;
        self.tokens.get(at).map(|(_, token)| *token)
    }

    pub(crate) fn score(&self, tokens: &Tokens) -> f64 {
        let (mut weights, mut for_ham, mut for_spam, mut combined) = (0.0, 0.0, 0.0, 0_u32);
        for token in tokens.scored().iter().filter_map(|hash| self.token(*hash)) {
            weights += f64::from(token.weight);
            let probability = self.probability(token);
            if (probability - 0.5).abs() >= MIN_DEVIATION {
                for_ham -= probability.ln();
                for_spam -= (1.0 - probability).ln();
                combined += 1;
            }
        }
        // Tokens are not independent, so each counts as a half.
        let [not_ham, not_spam] =
            [for_ham, for_spam].map(|sum| chi_square_tail(combined.div_ceil(2), sum / 2.0));
        let odds = (not_ham + (1.0 - not_spam) + 1e-15) / (not_spam + (1.0 - not_ham) + 1e-15);
        let counts = odds.ln().asinh().clamp(MIN_COUNTS_SCORE, MAX_COUNTS_SCORE);
        counts + REGRESSION_WEIGHT * (self.bias + weights * scale(tokens))
    }

    /// Robinson's estimate that a message with this token is spam.
    fn probability(&self, token: TokenStatistics) -> f64 {
        let (ham, spam) = (f64::from(token.ham), f64::from(token.spam));
        let (of_ham, of_spam) = (ham / f64::from(self.ham), spam / f64::from(self.spam));
        (PRIOR * PRIOR_STRENGTH + (ham + spam) * of_spam / (of_ham + of_spam)) / (PRIOR_STRENGTH + ham + spam)
    }
}

/// The probability that a chi-square variable with 2k degrees of freedom exceeds 2x. The terms are computed in logarithms,
/// because the first ones underflow.
fn chi_square_tail(k: u32, x: f64) -> f64 {
    let (mut term, mut sum) = (-x, 0.0);
    for i in 1..=k {
        sum += term.exp();
        term += (x / f64::from(i)).ln();
    }
    sum.min(1.0)
}

/// The feature value that each token of a message gets in the logistic regression: 1 divided by the square root of the number of
/// tokens.
pub(crate) fn scale(tokens: &Tokens) -> f64 {
    (tokens.scored().len().max(1) as f64).sqrt().recip()
}

pub(crate) fn sigmoid(x: f64) -> f64 {
    1.0 / (1.0 + (-x).exp())
}

/// How many messages of a class the model of the server takes from each account, so that none has more than 1 % of them.
/// `of_operator` is the number of the operator's messages, which are always included, and `offered` is the number that each account
/// has.
pub fn contribution_limit(of_operator: usize, offered: &[usize]) -> usize {
    let total = |limit: usize| of_operator + offered.iter().map(|count| limit.min(*count)).sum::<usize>();
    (1..=MAX_OF_CLASS / 100)
        .rfind(|limit| 100 * limit <= total(*limit))
        .unwrap_or(0)
}
