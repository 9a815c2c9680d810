use super::*;

/// Inputs and their outputs. The browser tests give many more hostile inputs to Chromium.
#[rustfmt::skip]
const CASES: &[(&str, &str)] = &[
    // What newsletters and mail programs write is kept.
    (r##"<!doctype html><html dir=rtl><head><title>T</title><meta charset=x></head><BODY bgcolor="#eee" onload=x()>a &amp; &lt;b"##,
     r##"<html dir="rtl"><body bgcolor="#eee">a &amp; &lt;b"##),
    ("<table><tr><td>a<td><p>b<p>c<tr><td><ul><li>d<li>e</table>",
     "<table><tr><td>a</td><td><p>b</p><p>c</p></td></tr><tr><td><ul><li>d</li><li>e</li></ul></td></tr></table>"),
    ("</div><div><table><td></div>a</table><o:p>b</o:p></br>", "<div><table><td>a</td></table>b<br></div>"),
    ("<style><!-- /* c */ @media (max-width: 600px) { td[class=a] > p:not(.b) { width: calc(100% - (2px)) !important } } --></style>",
     "<style>@media (max-width: 600px){td[class=a] > p:not(.b){width:calc(100% - (2px)) !important;}}</style>"),
    (r#"<p style="font-family: 'A B', serif; height: 100vh; background: #fff URL( 'cid:a b' ) top">"#,
     r#"<p style="font-family:'A B', serif;background:#fff url(&quot;cid:a%20b&quot;) top;"></p>"#),
    ("<a href=' HTTPS://a.example/?a=1&b=\"' ping=//b.example target=_top>a</a>",
     r#"<a href="HTTPS://a.example/?a=1&amp;b=%22" target="_blank" rel="noopener noreferrer">a</a>"#),
    ("<style>.a { background: #222 url(//a.example) top } .b { background: url(//a.example)red }</style>",
     "<style>.a{background:#222 none  top;}.b{background:none red;}</style>"),
    ("<a href=#two>a</a><a name=two>b</a>",
     r##"<a href="#two" target="_blank" rel="noopener noreferrer">a</a><a name="two" target="_blank" rel="noopener noreferrer">b</a>"##),
    // What is active is not.
    ("<a href='java\tscript:x()'>a<a href=/api>b", r#"<a target="_blank" rel="noopener noreferrer">a</a><a target="_blank" rel="noopener noreferrer">b</a>"#),
    ("<script>a</script><svg><a>b</a></svg><svg/><form action=x>c<input><select>d</select><!--e-->", "c"),
    (r#"<noscript><p title="</noscript><img src=x onerror=y()>">"#, r#"<p title="&lt;/noscript&gt;&lt;img src=x onerror=y()&gt;"></p>"#),
    ("<img src=/x srcset='//a.example/ 2x' name=body><img src='data:image/svg+xml;,'><img src=//a.example:1@b.example>", "<img><img><img>"),
    ("<style>@import 'x'; @font-face { src: url(//a.example) } a { color: red; background: url(//a.example) }</style>", "<style>a{color:red;}</style>"),
    ("<style>a { content: '<img>'; b { color: red } top: 0 } @media (prefers-color-scheme: dark) { a { top: 1px } }</style>", "<style>a{top:0;}</style>"),
    (r#"<p style="background: \75rl(//a.example); background: image-set('//a.example' 1x); --a: url(//a.example); cursor: url(//a.example)">"#, "<p></p>"),
    (r#"<p style="background: 'url(//a.example)'; background: url(//a.example) attr(x); top: expression(x)">"#, "<p></p>"),
];

#[test]
fn only_what_is_passive_is_kept() {
    for (input, output) in CASES {
        let expected = CleanHtml {
            html: (*output).to_owned(),
            ..CleanHtml::default()
        };
        assert_eq!(clean(input), expected, "{input}");
        assert_eq!(clean(output), expected);
    }
}

#[test]
fn every_server_of_an_image_is_named() {
    let html = "<img src=//A.example/x><td background=http://b.example:8080?x style='background:url(https://c.example#)'>\
        <img src=https://a.example><a href=https://link.example>";
    assert_eq!(clean(html).image_hosts, ["a.example", "b.example", "c.example"]);
    let many = clean(
        &(0..99)
            .map(|n| format!("<img src=//h{n}.example>"))
            .collect::<String>(),
    );
    assert_eq!(
        (many.image_hosts.len(), many.html.matches("src").count()),
        (32, 32)
    );
}

#[test]
fn depth_and_size_are_bounded() {
    assert_eq!(clean(&"<b>".repeat(9999)).html.matches("<b>").count(), MAX_DEPTH);
    let long = clean(&format!("<div>{}<hr>", "\"".repeat(MAX_SIZE / 5)));
    assert!(long.is_truncated && long.html.len() < MAX_SIZE + 10 && long.html.ends_with("&quot;</div>"));
    assert!(clean(&long.html).html == long.html);
}
