//! The score of a message, and the tokens that explain it.

use std::{fmt, sync::Arc};

use crate::{
    Model, Sample, Tokens,
    model::{REGRESSION_WEIGHT, scale, sigmoid},
};

/// A message with a higher score is junk.
const THRESHOLD: f64 = 0.5;
/// A score that is this near to the threshold is uncertain.
const MARGIN: f64 = 2.5;
/// The weight of the server's model when it is combined with an account's model, and when it is used alone.
const SERVER_WEIGHT: f64 = 0.25;
const SERVER_WEIGHT_ALONE: f64 = 0.5;
/// The most tokens that an explanation names for spam, and the most that it names against.
const CLUES: usize = 5;

/// A spam score: the higher it is, the more the message is like spam.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Score(pub f64);

impl Score {
    /// Whether the message belongs in Junk.
    pub fn is_junk(self) -> bool {
        self.0 > THRESHOLD
    }

    /// Whether there is something to learn from the message even if the verdict was right.
    pub fn is_uncertain(self) -> bool {
        (self.0 - THRESHOLD).abs() <= MARGIN
    }

    /// The probability that the message is spam.
    pub fn probability(self) -> f64 {
        sigmoid(1.8 * self.0 + 0.6)
    }
}

/// The models that judge the mail of an account.
#[derive(Clone, Debug, Default)]
pub struct Classifier {
    /// The model that was trained on the account's own mail.
    pub account: Option<Arc<Model>>,
    /// The model of the whole server.
    pub server: Option<Arc<Model>>,
}

/// A token that has moved a score.
#[derive(Clone, Debug, PartialEq)]
pub struct Clue {
    /// The hash of the token.
    pub hash: u32,
    /// A description of the token, such as `'refinance' in the subject`.
    pub what: String,
    /// What the token adds to the score.
    pub weight: f64,
    /// In how many junk and other messages the account has seen the token. The server's counts are not shown, because they are about
    /// the mail of others.
    counts: Option<(u16, u16)>,
}

impl fmt::Display for Clue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = &self.what;
        match self.counts {
            None => write!(f, "{what}: known to the server's model"),
            Some((spam, 0)) => write!(f, "{what}: in {spam} of your junk messages, in no other"),
            Some((0, ham)) => write!(f, "{what}: in {ham} of your good messages, in no junk"),
            Some((spam, ham)) => write!(
                f,
                "{what}: in {spam} of your junk messages and {ham} of your good ones"
            ),
        }
    }
}

impl Classifier {
    /// The name and the weight of each model that there is.
    fn models(&self) -> impl Iterator<Item = (&'static str, f64, &Model)> {
        let server = if self.account.is_some() {
            SERVER_WEIGHT
        } else {
            SERVER_WEIGHT_ALONE
        };
        let models = [("account", 1.0, &self.account), ("server", server, &self.server)];
        models
            .into_iter()
            .filter_map(|(name, weight, model)| Some((name, weight, model.as_deref()?)))
    }

    /// The score of a message, and the model that has added most to the verdict: `account` or `server`. `None` without a model.
    pub fn score(&self, tokens: &Tokens) -> Option<(Score, &'static str)> {
        let parts: Vec<_> = self
            .models()
            .map(|(name, weight, model)| (name, weight * model.score(tokens)))
            .collect();
        let score = Score(parts.iter().map(|(_, part)| part).sum());
        let sign = if score.is_junk() { 1.0 } else { -1.0 };
        let (deciding, _) = parts
            .into_iter()
            .max_by(|a, b| (sign * a.1).total_cmp(&(sign * b.1)))?;
        Some((score, deciding))
    }

    /// Whether the model with this name has learned too few good newsletters to be trusted alone.
    pub fn is_young(&self, name: &str) -> bool {
        self.models()
            .any(|(known, _, model)| known == name && model.is_young)
    }

    /// The tokens of a message that speak most for spam, or most against it; the strongest first.
    pub fn clues(&self, sample: &Sample, tokens: &Tokens, for_spam: bool) -> Vec<Clue> {
        let weight = |hash| {
            let weights = self
                .models()
                .filter_map(|(_, weight, model)| Some(weight * f64::from(model.token(hash)?.weight)));
            REGRESSION_WEIGHT * scale(tokens) * weights.sum::<f64>()
        };
        let mut weights: Vec<_> = tokens
            .scored()
            .iter()
            .map(|hash| (*hash, weight(*hash)))
            .collect();
        weights.retain(|(_, weight)| if for_spam { *weight > 0.0 } else { *weight < 0.0 });
        let strongest = |a: &(u32, f64), b: &(u32, f64)| b.1.abs().total_cmp(&a.1.abs()).then(a.0.cmp(&b.0));
        if weights.len() > CLUES {
            weights.select_nth_unstable_by(CLUES, strongest);
            weights.truncate(CLUES);
        }
        weights.sort_unstable_by(strongest);
        let clue = |(hash, weight)| {
            let own = self.account.as_ref().and_then(|model| model.token(hash));
            Clue {
                hash,
                what: sample.describe(hash).unwrap_or_default(),
                weight,
                counts: own.map(|token| (token.spam, token.ham)),
            }
        };
        weights.into_iter().map(clue).collect()
    }
}
