//! The verdict at delivery, and the header field that records it.

use std::{
    pin::pin,
    sync::{Arc, OnceLock},
};

use config::Config;
use message::{author_proof::recorded_results, field::split_header};
use operation_schema::Problem;
use runtime::node::Node;
use spam_classifier::{Classifier, MAX_MESSAGE_OCTETS, Sample, Score};
use store::{blob::BlobRef, key::filter::ModelKey, store::Store};
use supervision::{catching, report_panic};
use telemetry::{FILTER_VERDICTS_HAM, FILTER_VERDICTS_JUNK};

use crate::{SpamFilter, beginning, report};

const FIELD: &str = "X-Angarium-Filter:";
const OVERRULED: &str = " overruled;";
/// How many of the strongest tokens the verdict's header field lists.
const FIELD_CLUES: usize = 3;
/// The largest message that is judged without the thread pool. A larger one would delay other tasks.
const MAX_INLINE_OCTETS: usize = 16 << 10;

/// What the filter says about a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Whether the message belongs in Junk.
    pub is_junk: bool,
    /// A whole header field for the prefix of the stored message, less than 512 bytes of ASCII.
    pub field: String,
    /// The reason for the verdict, for the message's trail (its delivery log). It contains no words of the message.
    pub reason: String,
    /// Whether the deciding model has learned too few good newsletters to be trusted alone.
    pub is_young: bool,
    /// Whether the message is a newsletter.
    pub is_newsletter: bool,
}

/// The tokens of one message. The first verdict reads them, and the verdicts for the message's other recipients use them again.
#[derive(Clone, Default)]
pub struct SharedSample(Arc<OnceLock<Sample>>);

/// A message to judge.
pub struct JudgedMessage<'a> {
    /// The blob with the message's data.
    pub blob: &'a BlobRef,
    /// The whole message, if the change feed has just reported it. In that case the feed has also reported all earlier training, so
    /// cached models are current.
    pub text: Option<&'a [u8]>,
    /// Whether DMARC has passed.
    pub is_author_proven: bool,
    /// The message's tokens, if they have been read.
    pub sample: SharedSample,
}

impl SpamFilter {
    /// Like [`Self::judge_message`], for a message with one recipient.
    pub async fn judge(
        &self,
        node: &Node,
        config: &Config,
        model: ModelKey,
        blob: &BlobRef,
        text: Option<&[u8]>,
        is_author_proven: bool,
    ) -> Option<Verdict> {
        let message = JudgedMessage {
            blob,
            text,
            is_author_proven,
            sample: SharedSample::default(),
        };
        self.judge_message(node, config, model, message).await
    }

    /// Judges a message for an account. `None` without a model, and after an error.
    pub async fn judge_message(
        &self,
        node: &Node,
        config: &Config,
        model: ModelKey,
        message: JudgedMessage<'_>,
    ) -> Option<Verdict> {
        if !self.may_judge(model) {
            return None;
        }

        let JudgedMessage {
            blob,
            text,
            is_author_proven,
            sample: SharedSample(sample),
        } = message;
        let judged = if let Some(text) = text.filter(|text| text.len() <= MAX_INLINE_OCTETS)
            && let Some(classifier) = self.cached_classifier(model)
        {
            // A message that makes the classifier panic is delivered without a verdict.
            let judging = async {
                Verdict::of(
                    &classifier,
                    sample.get_or_init(|| Sample::of(text, is_author_proven)),
                )
            };
            catching(pin!(judging)).await.map_err(|panic| {
                report_panic("spam classifier", panic);
                Problem::failed("the classifier panicked")
            })
        } else {
            let (filter, blob, budget) = (self.clone(), blob.clone(), config.queue.filter_cache);
            let known = text.map(|text| text.get(..MAX_MESSAGE_OCTETS).unwrap_or(text).to_vec());
            let judge = move |store: &Store| -> Result<_, Problem> {
                let classifier = filter.classifier(store, model, budget)?;
                if classifier.account.is_none() && classifier.server.is_none() {
                    return Ok(None);
                }
                if let Some(sample) = sample.get() {
                    return Ok(Verdict::of(&classifier, sample));
                }

                let message = match known {
                    Some(message) => message,
                    None => beginning(store, model.tenant, &blob, MAX_MESSAGE_OCTETS)?,
                };
                let sample = sample.get_or_init(|| Sample::of(&message, is_author_proven));
                Ok(Verdict::of(&classifier, sample))
            };
            node.try_read(judge).await
        };
        let verdict = judged
            .inspect_err(|why| report(model, "judge a message", why))
            .ok()??;
        match verdict.is_junk {
            true => FILTER_VERDICTS_JUNK.count(1),
            false => FILTER_VERDICTS_HAM.count(1),
        }
        Some(verdict)
    }
}

impl Verdict {
    fn of(classifier: &Classifier, sample: &Sample) -> Option<Self> {
        let tokens = sample.tokens();
        let (score, model) = classifier.score(&tokens)?;
        let (is_junk, probability) = (score.is_junk(), score.probability());
        let class = if is_junk { "junk" } else { "ham" };
        let mut field = format!(
            "{FIELD} {class}; score={:.2}; probability={probability:.3}; model={model}",
            score.0
        );
        let clues = classifier.clues(sample, &tokens, is_junk);
        for clue in clues.iter().filter(|clue| clue.what.is_ascii()).take(FIELD_CLUES) {
            field.extend([";\r\n ", &clue.what]);
        }
        Some(Self {
            is_junk,
            field: field + "\r\n",
            reason: in_words(score, model),
            is_young: classifier.is_young(model),
            is_newsletter: tokens.is_newsletter(),
        })
    }

    /// The header field for a message that is not filed in Junk, although the model classifies it as spam.
    #[must_use]
    pub fn overruled_field(&self) -> String {
        self.field.replacen(" junk;", OVERRULED, 1)
    }
}

pub(crate) fn in_words(score: Score, model: &str) -> String {
    let (class, percent) = (
        if score.is_junk() { "junk" } else { "good mail" },
        100.0 * score.probability(),
    );
    format!("the {model}'s spam filter takes it for {class}: spam with a probability of {percent:.1} %")
}

/// The score in the header fields that a delivery has put before a message. The message's sender cannot write there.
pub(crate) fn score_at_delivery(prefix: &[u8]) -> Option<Score> {
    let field = split_header(prefix).find_map(|field| field.strip_prefix(FIELD.as_bytes()))?;
    let score = str::from_utf8(field)
        .ok()?
        .split(';')
        .nth(1)?
        .strip_prefix(" score=")?;
    score.parse().ok().map(Score)
}

/// Whether the header fields added at delivery say that the message was not filed in Junk, although the model classified it as spam.
pub(crate) fn was_overruled(prefix: &[u8]) -> bool {
    let field = split_header(prefix).find_map(|field| field.strip_prefix(FIELD.as_bytes()));
    field.is_some_and(|field| field.starts_with(OVERRULED.as_bytes()))
}

/// The probability of spam according to the header fields added at delivery, from 0 to 1; `None` if the filter has not judged the
/// message.
#[must_use]
pub fn probability_at_delivery(prefix: &[u8]) -> Option<f64> {
    score_at_delivery(prefix).map(Score::probability)
}

/// Whether the header fields added at delivery say that DMARC has passed. Each authentication result that this server writes begins a
/// line.
pub(crate) fn is_author_proven(prefix: &[u8]) -> bool {
    recorded_results(prefix).any(|(result, _)| result == "dmarc=pass")
}
