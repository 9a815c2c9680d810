//! The text that was found, up to a limit.

pub(crate) struct Output {
    text: String,
    limit: usize,
}

impl Output {
    pub(crate) const fn new(limit: usize) -> Self {
        Self {
            text: String::new(),
            limit,
        }
    }

    /// Whether the next character might not fit.
    pub(crate) const fn is_full(&self) -> bool {
        self.text.len() + 4 > self.limit
    }

    /// Appends text. Each run of white space becomes one space.
    pub(crate) fn push(&mut self, text: &str) {
        for character in text.chars() {
            if self.is_full() {
                return;
            }
            if character.is_whitespace() || character.is_control() {
                self.separate();
            } else {
                self.text.push(character);
            }
        }
    }

    /// Ends a word.
    pub(crate) fn separate(&mut self) {
        if !self.is_full() && !self.text.is_empty() && !self.text.ends_with(' ') {
            self.text.push(' ');
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// Takes back the last character.
    pub(crate) fn pop(&mut self) {
        self.text.pop();
    }

    pub(crate) fn finish(mut self) -> String {
        self.text.truncate(self.text.trim_end().len());
        self.text
    }
}
