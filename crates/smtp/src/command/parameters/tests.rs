use proptest::{prelude::*, test_runner::RngSeed};

use super::*;
use crate::settings::FutureRelease;

fn everything() -> SmtpSettings {
    SmtpSettings {
        strict: true,
        utf8: true,
        binary_mime: true,
        dsn: true,
        future_release: Some(FutureRelease {
            max_interval: Duration::from_secs(604_800),
            max_until: Timestamp::from_secs(1_800_000_000),
        }),
        require_tls: true,
        ..SmtpSettings::new("mx.example.org")
    }
}

fn syntax(settings: &SmtpSettings) -> Syntax<'_> {
    Syntax {
        settings,
        is_extended: true,
        has_tls: true,
        has_auth: true,
        is_utf8: false,
    }
}

/// Parses the parameters of MAIL and prints them again.
fn mail(text: &str, syntax: Syntax<'_>) -> Result<String, SmtpReply> {
    parse_mail_parameters(ReversePath::Null, text.as_bytes(), syntax)
        .map(|parameters| parameters.options.to_string())
}

fn rcpt(text: &str, syntax: Syntax<'_>) -> Result<String, SmtpReply> {
    parse_recipient_parameters(text.as_bytes(), syntax).map(|options| options.to_string())
}

#[test]
fn offered_parameters_are_accepted_in_any_order_and_case() {
    let settings = everything();
    for (text, expected) in [
        (" ret=hdrs envid=QQ314159", "RET=HDRS ENVID=QQ314159"),
        (" AUTH=<> SMTPUTF8", "SMTPUTF8 AUTH=<>"),
        (" AUTH=j+C3+BC@x.org SMTPUTF8", "SMTPUTF8 AUTH=j+C3+BC@x.org"),
        (" AUTH=a+2Bb@x.org SIZE=10", "AUTH=a+2Bb@x.org"),
        (" HOLDFOR=604800", "HOLDFOR=604800"),
        (
            " HOLDUNTIL=2027-01-15T09:00:00+01:00",
            "HOLDUNTIL=2027-01-15T08:00:00Z",
        ),
        (" REQUIRETLS", "REQUIRETLS"),
        (" BODY=BINARYMIME", ""),
        ("", ""),
    ] {
        assert_eq!(mail(text, syntax(&settings)).as_deref(), Ok(expected), "{text}");
    }
    for (text, expected) in [
        (" NOTIFY=never", "NOTIFY=NEVER"),
        (
            " ORCPT=rfc822;a+2Bb@x NOTIFY=DELAY,SUCCESS",
            "NOTIFY=SUCCESS,DELAY ORCPT=rfc822;a+2Bb@x",
        ),
        ("  ", ""),
    ] {
        assert_eq!(rcpt(text, syntax(&settings)).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn parameters_that_are_not_offered_are_unknown() {
    let nothing = SmtpSettings {
        strict: true,
        ..SmtpSettings::new("mx.example.org")
    };
    let bare = Syntax {
        has_auth: false,
        ..syntax(&nothing)
    };
    for text in [
        " SMTPUTF8",
        " BODY=BINARYMIME",
        " RET=FULL",
        " ENVID=x",
        " AUTH=<>",
        " HOLDFOR=1",
        " HOLDUNTIL=2026-01-01T00:00:00Z",
        " REQUIRETLS",
        " NOTIFY=NEVER",
        " ORCPT=rfc822;a@x",
        " XYZZY=1",
        " =",
    ] {
        assert_eq!(mail(text, bare), Err(table::UNKNOWN_PARAMETER), "{text}");
        assert_eq!(rcpt(text, bare), Err(table::UNKNOWN_PARAMETER), "{text}");
    }
    let settings = everything();
    // Parameters of the other command.
    assert_eq!(
        mail(" NOTIFY=NEVER", syntax(&settings)),
        Err(table::UNKNOWN_PARAMETER)
    );
    assert_eq!(
        rcpt(" RET=FULL", syntax(&settings)),
        Err(table::UNKNOWN_PARAMETER)
    );
    assert_eq!(
        rcpt(" SMTPUTF8", syntax(&settings)),
        Err(table::UNKNOWN_PARAMETER)
    );
    for text in [
        " SMTPUTF8=1",
        " REQUIRETLS=YES",
        " RET",
        " NOTIFY",
        " ORCPT=utf-8;j\u{fc}rgen@x",
    ] {
        assert_eq!(mail(text, syntax(&settings)), Err(table::UNKNOWN_PARAMETER));
        assert_eq!(rcpt(text, syntax(&settings)), Err(table::UNKNOWN_PARAMETER));
    }
    // RFC 8689 §2: not in the clear.
    let clear = Syntax {
        has_tls: false,
        ..syntax(&settings)
    };
    assert_eq!(mail(" REQUIRETLS", clear), Err(table::UNKNOWN_PARAMETER));
    // After HELO.
    let plain = Syntax {
        is_extended: false,
        ..syntax(&settings)
    };
    for text in [" SIZE=1", " BODY=7BIT", " SMTPUTF8", " RET=FULL"] {
        assert_eq!(mail(text, plain), Err(table::UNKNOWN_PARAMETER), "{text}");
    }
    assert_eq!(rcpt(" NOTIFY=NEVER", plain), Err(table::UNKNOWN_PARAMETER));
    assert_eq!(mail(" ", plain).as_deref(), Ok(""));
}

#[test]
fn invalid_and_repeated_parameters_are_refused() {
    let settings = everything();
    for text in [
        "SMTPUTF8",
        " SMTPUTF8 SMTPUTF8",
        " REQUIRETLS REQUIRETLS",
        " BODY=7BIT BODY=8BITMIME",
        " RET=",
        " RET=ALL",
        " RET=FULL RET=HDRS",
        " ENVID=",
        " ENVID=a ENVID=a",
        " ENVID=a+0D+0AX:+201",
        " AUTH=",
        " AUTH=<> AUTH=<>",
        " AUTH=j+C3+BC@x.org",
        " AUTH=\"a+0D+0A\"@x.org SMTPUTF8",
        " HOLDFOR=0",
        " HOLDFOR=604801",
        " HOLDFOR=1 HOLDFOR=1",
        " HOLDFOR=1 HOLDUNTIL=2026-01-01T00:00:00Z",
        " HOLDUNTIL=2027-01-15T08:00:01Z",
        " HOLDUNTIL=soon",
    ] {
        assert_eq!(mail(text, syntax(&settings)), Err(table::BAD_ARGUMENT), "{text}");
    }
    for text in [
        "NOTIFY=NEVER",
        " NOTIFY=",
        " NOTIFY=NEVER,DELAY",
        " NOTIFY=NEVER NOTIFY=NEVER",
        " NOTIFY=DELAY\r\nRCPT",
        " ORCPT=a@x",
        " ORCPT=rfc822;a+0Ab@x",
        " ORCPT=rfc822;a@x ORCPT=rfc822;a@x",
    ] {
        assert_eq!(rcpt(text, syntax(&settings)), Err(table::BAD_ARGUMENT), "{text}");
    }
    let utf8 = Syntax {
        is_utf8: true,
        ..syntax(&settings)
    };
    let taken = rcpt(" ORCPT=utf-8;j\u{fc}rgen@x", utf8);
    assert_eq!(taken.as_deref(), Ok("ORCPT=utf-8;j\u{fc}rgen@x"));
}

#[test]
fn parameters_that_change_no_delivery_are_ignored_where_they_are_wrong() {
    let nothing = SmtpSettings::new("mx.example.org");
    let after_helo = Syntax {
        is_extended: false,
        has_auth: false,
        ..syntax(&nothing)
    };
    let text = " AUTH=<> RET=HDRS\tENVID=x SIZE=1 SIZE=2 BODY=7BIT BODY=7BIT";
    assert_eq!(mail(text, after_helo).as_deref(), Ok(""));
    assert_eq!(
        rcpt(" NOTIFY=NEVER ORCPT=rfc822;a@x", after_helo).as_deref(),
        Ok("")
    );
    for text in [" REQUIRETLS", " HOLDFOR=1", " XYZZY=1"] {
        assert_eq!(mail(text, after_helo), Err(table::UNKNOWN_PARAMETER), "{text}");
    }

    let settings = SmtpSettings {
        strict: false,
        ..everything()
    };
    let offered = syntax(&settings);
    assert_eq!(
        mail(" AUTH=<a+b> ENVID=a=b RET=FULL", offered).as_deref(),
        Ok("RET=FULL")
    );
    assert_eq!(
        rcpt(" ORCPT=rfc822;a+tag@x NOTIFY=NEVER", offered).as_deref(),
        Ok("NOTIFY=NEVER")
    );
    assert_eq!(mail(" ENVID=a+0D+0Ab", offered), Err(table::BAD_ARGUMENT));
    assert_eq!(mail(" HOLDFOR=1 HOLDFOR=2", offered), Err(table::BAD_ARGUMENT));
    assert_eq!(rcpt(" NOTIFY=NEVER,DELAY", offered), Err(table::BAD_ARGUMENT));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// They are passed on to other servers, so they must contain nothing that could end a command.
    #[test]
    fn printed_parameters_parse_back(
        words in prop::collection::vec(
            prop_oneof![
                prop::sample::select(vec![
                    "SMTPUTF8", "RET=FULL", "ENVID=a+20b", "AUTH=<>", "AUTH=u+2B@x", "HOLDFOR=60",
                    "REQUIRETLS", "NOTIFY=NEVER", "ORCPT=rfc822;a+40b", "SIZE=10",
                ]).prop_map(str::to_owned),
                "(ENVID|AUTH|ORCPT|NOTIFY|HOLDUNTIL)=[ -~\r\n]{0,20}",
            ],
            0..4,
        ),
    ) {
        let text: String = words.iter().map(|word| format!(" {word}")).collect();
        let settings = everything();
        let syntax = syntax(&settings);
        if let Ok(parameters) = parse_mail_parameters(ReversePath::Null, text.as_bytes(), syntax) {
            let printed = parameters.options.to_string();
            prop_assert!(printed.bytes().all(|octet| matches!(octet, b' '..=b'~')), "{}", printed);
            let again = parse_mail_parameters(ReversePath::Null, format!(" {printed}").as_bytes(), syntax);
            prop_assert_eq!(again.map(|again| again.options), Ok(parameters.options));
        }
        if let Ok(options) = parse_recipient_parameters(text.as_bytes(), syntax) {
            let printed = options.to_string();
            prop_assert!(printed.bytes().all(|octet| matches!(octet, b' '..=b'~')), "{}", printed);
            prop_assert_eq!(parse_recipient_parameters(format!(" {printed}").as_bytes(), syntax), Ok(options));
        }
    }

    #[test]
    fn no_input_panics(text: Vec<u8>) {
        let settings = everything();
        let _ = parse_mail_parameters(ReversePath::Null, &text, syntax(&settings));
        let _ = parse_recipient_parameters(&text, Syntax { is_utf8: true, ..syntax(&settings) });
    }
}
