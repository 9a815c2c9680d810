use super::*;

fn filled(source: &str, is_html: bool, title: &str) -> Signature {
    let template = SignatureTemplate {
        source: source.to_owned(),
        is_html,
        allows_own: false,
    };
    let person = Person {
        name: "Zoë",
        email: "zoe@example.org",
        details: &ProfileDetails([(ProfileField::Title, title.to_owned())].into()),
    };
    fill(&template, &person)
}

#[test]
fn lines_and_parts_with_empty_values_vanish() {
    for (source, text) in [
        ("{name}\r\nPhone: {phone}\r\n\r\nAcme\r\n", "Zoë\n\nAcme"),
        ("{title}, {department}\nAcme, Inc.", "Chef\nAcme, Inc."),
        (
            "{department} | {title} | T {phone} · {email}",
            "Chef · zoe@example.org",
        ),
        ("T {phone} | M {mobile}\n{name}", "Zoë"),
        ("{name} :-{ {}", "Zoë :-{ {}"),
        ("{phone}", ""),
    ] {
        assert_eq!(filled(source, false, "Chef").text, text);
    }
}

#[test]
fn a_line_of_html_vanishes_without_breaking_the_elements_around_it() {
    let signature = filled(
        "<div><b>T {phone}<br>{name}</b><br>{office} | {title}</div>",
        true,
        "Chef",
    );
    assert_eq!(signature.html, "<div><b>Zoë</b><br>Chef</div>");
    assert_eq!(signature.text, "Zoë\nChef");
}

#[test]
fn values_stay_text() {
    let title = "R&D <b>\"{name}\"</b>";
    for is_html in [false, true] {
        let signature = filled("{title}", is_html, title);
        assert_eq!(signature.text, title);
        assert!(!signature.html.contains('<'), "{signature:?}");
    }

    assert_eq!(filled("<{title}>", true, "hr").text, "<hr>");
    let link = filled("<a href={title}>x</a>", true, "javascript:a() dir=rtl").html;
    assert!(!link.contains("javascript") && !link.contains("rtl"), "{link}");
}

#[test]
fn mistakes_are_refused() {
    for source in [
        " \n",
        "{titel}",
        "{first name}",
        "{{name}}",
        &"{name}".repeat(101),
    ] {
        assert!(check(source, false).is_err(), "{source}");
    }
    check("<style>b {color: red}</style>{name}", true).unwrap();
}

#[test]
fn a_placeholder_in_a_style_is_refused_and_never_filled() {
    for source in [
        "<b style=\"color: {title}\">{name}</b>",
        "<b STYLE = '{title}'>{name}</b>",
        "<b title='a > b, c' style='color:{title}'>{name}</b>",
        "<b style=color:{title}>{name}</b>",
        "<b style={title} class={title}>{name}</b>",
        "<style>b { color: {title} }</style><b>{name}</b>",
    ] {
        assert!(
            check(source, true)
                .unwrap_err()
                .message
                .contains("{title} is in a style"),
            "{source}"
        );
        check(source, false).unwrap();

        let html = filled(source, true, "red; font-size: 90px").html;
        let css = safe_html::styles(&html).concat();
        assert!(
            html.contains("Zoë") && !css.contains("red") && !css.contains("90px"),
            "{html}"
        );
    }

    let source = "<a style='color: red' href='tel:{title}' title='style={title}'>style=\"{title}\"</a>";
    check(source, true).unwrap();
    assert_eq!(filled(source, true, "123").html.matches("123").count(), 3);
}

#[test]
fn elements_that_lose_their_content_vanish() {
    let source = "<p><a href='tel:{phone}'>{phone}</a></p><div>{name}</div><div>{title}</div>";
    assert_eq!(filled(source, true, "").html, "<div>Zoë</div>");
}
