//! Whether a password that a user chooses is good enough. NIST SP 800-63B §5.1.1.2

/// The requirements for a password that a user chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PasswordPolicy {
    /// The fewest characters.
    pub min_length: usize,
    /// The lowest score of zxcvbn, from 0 to 4.
    pub min_strength: u8,
}

impl PasswordPolicy {
    /// Checks a password. `known` is what an attacker knows of its owner, such as address and name. Takes some milliseconds.
    ///
    /// # Errors
    /// Fails with a text for the user that says what is wrong with the password.
    pub fn check(&self, password: &str, known: &[&str]) -> Result<(), String> {
        if password.chars().count() < self.min_length {
            return Err(format!(
                "a password needs at least {} characters",
                self.min_length
            ));
        }
        if self.min_strength == 0 {
            return Ok(());
        }

        let parts = known
            .iter()
            .flat_map(|text| text.split(|c: char| !c.is_alphanumeric()));
        let words: Vec<&str> = known
            .iter()
            .copied()
            .chain(parts)
            .filter(|word| !word.is_empty())
            .collect();
        let estimate = zxcvbn::zxcvbn(password, &words);
        if u8::from(estimate.score()) >= self.min_strength {
            return Ok(());
        }

        let warning = estimate.feedback().and_then(|feedback| feedback.warning());
        let warning = warning.map(|warning| format!(" {warning}")).unwrap_or_default();
        Err(format!(
            "this password is too easy to guess.{warning} Try several unrelated words"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_and_personal_passwords_are_refused() {
        let policy = PasswordPolicy {
            min_length: 8,
            min_strength: 2,
        };
        let known = ["zbigniew.okonkwo@example.org"];
        for weak in [
            "kT9$x",
            "password1",
            "qwertyuiop",
            "12345678901",
            "Okonkwo1",
            "aaaaaaaaaaaaaaaa",
        ] {
            assert!(policy.check(weak, &known).is_err(), "{weak}");
        }
        for good in ["plum tractor velvet", "kT9$xq2Lm", "Grüße aus Übersee"] {
            assert_eq!(policy.check(good, &known), Ok(()), "{good}");
        }
    }
}
