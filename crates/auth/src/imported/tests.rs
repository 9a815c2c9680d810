use super::HashError;
use crate::{PasswordHash, Secret};

const PASSWORD: &str = "pässword 1";

/// Made by `doveadm pw` of Dovecot 2.3, by `slappasswd` of OpenLDAP 2.5, and by `mkpasswd` with libxcrypt.
const HASHES: &[&str] = &[
    "{SHA512-CRYPT}$6$I5Dfeq.p0.oZfyxv$UMt.WVuEcDo7UylFn1to3p9GIS.sATAU/.8LTWnhLONjg5hN0cBUEygQ32dPzo3SMTH5Pfa6fyG6L17YK78CU1",
    "{SHA256-CRYPT}$5$F0ai691R5XeYebdO$OZEVsLmXzBWYpH/RsU76FwOFyWg/kZtpn6mf50irHIA",
    "{MD5-CRYPT}$1$RSf/aSas$DApbuxT6qa9sIWp6K87xs/",
    "{BLF-CRYPT}$2y$05$RggdewYkMhLBsy5lw6JSTOOPrLMUC8H/TuOfZ5tyRVpRyzf5FlmEe",
    "{CRYPT}$2y$05$6p7W8ifHfp1ksOvp/VyiNuGP5S7RgFt.zCwJ7b.2ppk5JtrPyxaCy",
    "{DES-CRYPT}qo/8tSXVG27f2",
    "{SHA}wBFJYYjnh5eS5Eft5JORpd7Gkko=",
    "{SSHA}Wi65zK4yvGFnft5mlg/tpqHWRA8nJiil",
    "{SHA256}f7RERuWhObO3oHciFhtpNCnGhD0FNBL7CyE3AkK4vbA=",
    "{SSHA256}D5qDr7xkGnPWuBGmZlY6Rmjb1DbR+YEbRKvrA4y/PN8T7Ea/",
    "{SHA512}CKWQ1bFe+6HuV0fkV78KrhRH5bOjFVbkHBnd8vTWw2lc3YVFx8X2I6wtGQoVpZVuVsftC++RLO5GPIvd7H4Lyg==",
    "{SSHA512}t37+3QtoDyYenr2/v29O05casHPEQTz6ey+6LPxBX2lQApzy6AN5MuA64xFQtIIJ21DtwhPFdQsv1KqjmqoNzLlpkdM=",
    "{SSHA256.HEX}5c58339daa94eda4a4b3090f459f26e5a61f9001f3c51d8791ec6372ebab031be674bed6",
    "{SHA256.HEX}7fb44446e5a139b3b7a07722161b693429c6843d053412fb0b21370242b8bdb0",
    "{MD5}$1$dmfIknji$E9qLlDT9Ob.7k9gV34T40/",
    "{SMD5}lgXXR4gtu+n9ueBp7brpkBCG2V4=",
    "{PLAIN-MD5}ee0a0fa09df7c1e10c13c2792a1c5fba",
    "{LDAP-MD5}7goPoJ33weEME8J5Khxfug==",
    "{PBKDF2}$1$g1rZFut0GXFOMVQ5$5000$60306805b1803358ab9c67294dc9f48d71d50e4f",
    "{SCRAM-SHA-1}4096,WI2i+RqMCkaz0P7Ccb5eig==,vfrfjSsEVKnjLwtt6M30/5w9ejY=,+sJ1j+9wv2/uKJOuyk4poa3lCpI=",
    "{SCRAM-SHA-256}4096,XVYAlx3MG9o4txUyQOLkuQ==,O/2Ap/apnCPruZLXX/5RN+Fsgtc0WhLNiOU//T3Bois=,djSdb937gDsDYzKZT4DOMOc3RVJhmhmvIwqm5Nc/0js=",
    "{ARGON2I}$argon2i$v=19$m=32768,t=3,p=1$MmcEUb+CZTVfwxfH3xuACA$aT3cW13Xo53FVK/d1ToMStbYYSX8ZbOPHiHjSsYZ4S4",
    "{ARGON2ID}$argon2id$v=19$m=262144,t=3,p=1$0RhxWu8hQZyFj0YH611GGQ$pK1LVfCSI4Kngtx4cQX1Jfc2cgQxrJpwto8NPCRf71U",
    "{SSHA}9hZYDjj0SGsHT068ZYv/v5p1aW+UG2Oh",
    "{SMD5}1M5Nd1VlIlMpIqFslWnnuggkE4E=",
    "{MD5}7goPoJ33weEME8J5Khxfug==",
    "{CRYPT}yAbmVMdK46tskDEyMfnmtNNQ",
    "{SSHA384}h9ioUKyiSpbur8c5A1G7XckJINIFEOSYAFmYgQGRMbvZdcNNrpOqua0NPPBsvhIebMQueQfJ+Ns=",
    "{ARGON2}$argon2i$v=19$m=4096,t=3,p=1$wKsvdtQkgd3GIEuOafsNcQ$f53Yyr1/1wibExcMG+JA/OfB4+KJHGHDT0ZbK8jKZTg",
    "$y$j9T$HFD0Uspe/dhJqtN3x2ixn0$s2NcS5CLq8xJkT7BwG.yIIXYnJ12Ysy0OpGpKw0ujA4",
    "$6$rounds=6000$qPn4DrkKdf1GzGSG$YMfHY8CVQL5V2Z4GbvuuAVnuAKTkWtBhdMimdKLBzreYtXKyjH4kbYaPNceepn8f/CfEpilPrkr41uxUafRl9/",
    "$2b$05$HAA6xfgea4r5XV8tmBEPfe/tiLwi5pZ6BmgW0rObWjEfXLtenBSHe",
    "$1$6P/6HekQ$PJVJNeItfaiey4dwYD6.S0",
    // In the format of OpenLDAP's module pw-pbkdf2, which Debian does not have.
    "{PBKDF2-SHA256}10000$8PHy8/T19vf4.fr7/P3./w$LlOEdshXcGv/sgH/KAPYDpff6xTnfndxAOwSg8.xrAc",
];

#[test]
fn hashes_of_other_programs_verify_only_their_password() {
    for text in HASHES {
        let stored = String::from(PasswordHash::import(text).unwrap());
        let hash = PasswordHash::from_stored(&stored).unwrap();
        assert!(
            hash.is_imported() && hash.verify(&Secret::new(PASSWORD)),
            "{text}"
        );
        assert!(
            !hash.verify(&Secret::new("Pässword 1")) && !hash.verify(&Secret::new("")),
            "{text}"
        );
    }
}

#[test]
fn a_cut_hash_never_verifies_another_password() {
    for text in HASHES.iter().filter(|text| !text.contains("argon2")) {
        for end in (0..text.len()).step_by(7) {
            let hash = PasswordHash::import(&text[..end]);
            assert!(
                !hash.is_ok_and(|hash| hash.verify(&Secret::new("wrong"))),
                "{}",
                &text[..end]
            );
        }
    }
}

#[test]
fn a_password_that_is_only_partly_checked_keeps_its_hash() {
    let hash = PasswordHash::import("{DES-CRYPT}kd8Xh24SUJiNU").unwrap();
    let mistyped = Secret::new("12345678 and more");
    assert!(hash.verify(&mistyped) && !hash.may_be_replaced(&mistyped));

    let bcrypt = PasswordHash::import(HASHES[3]).unwrap();
    assert!(bcrypt.may_be_replaced(&Secret::new(PASSWORD)));
    assert!(!bcrypt.may_be_replaced(&Secret::new("x".repeat(72))));
}

#[test]
fn costs_are_bounded_and_causes_are_named() {
    let digits = |count| "a".repeat(count);
    for (text, why) in [
        (
            format!("$6$rounds=999999999$salt${}", digits(86)),
            HashError::Cost,
        ),
        (format!("$2y$31${}", digits(53)), HashError::Cost),
        (format!("$y$jFT$salt${}", digits(43)), HashError::Cost),
        (
            format!("{{PBKDF2}}$1$salt$4000000000${}", digits(40)),
            HashError::Cost,
        ),
        (
            format!("$argon2id$v=19$m=4194304,t=1,p=1$c2FsdHNhbHQ${}", "A".repeat(43)),
            HashError::Cost,
        ),
        (
            format!(
                "$argon2id$v=19$m=64,t=1,p=1,m=4194304$c2FsdHNhbHQ${}",
                "A".repeat(43)
            ),
            HashError::Malformed,
        ),
        (
            format!(
                "$argon2i$v=19$m=64,t=1,p=1,t=400000$c2FsdHNhbHQ${}",
                "A".repeat(43)
            ),
            HashError::Malformed,
        ),
        (
            format!("$5$rounds=999999999${}", digits(43)),
            HashError::Malformed,
        ),
        (
            format!("$6$rounds=999999999${}", digits(86)),
            HashError::Malformed,
        ),
        (format!("$6$salt${}", digits(40)), HashError::Malformed),
        (digits(32), HashError::NoScheme),
        (
            "{CRAM-MD5}00".to_owned(),
            HashError::Unsupported("CRAM-MD5".to_owned()),
        ),
    ] {
        assert_eq!(PasswordHash::import(&text).unwrap_err(), why, "{text}");
    }
}
