"""Writes the text of a message from its description. The same description gives the same text, except for its dates."""

import base64
import binascii
import dataclasses
import email.utils
import functools
import io
import itertools
import random
import textwrap
import zipfile

DOMAIN = "bench.test"
# A header takes about this many bytes, and so do the text and the HTML that accompany an attachment.
HEADER_SIZE = 2000
COVER_SIZE = 3000
SPAM_PHRASES = ["You have won the lottery!", "Your inheritance of 10 million dollars waits to be transferred.", "Verify your password now."]


@dataclasses.dataclass(frozen=True)
class File:
    """Equal descriptions give equal content."""

    seed: str
    kind: str
    size: int


@dataclasses.dataclass
class Letter:
    """`kind` is "personal", "newsletter" or "spam", and `size` is the size to aim at, in bytes."""

    name: str
    kind: str
    size: int
    sender: str
    recipients: list[str]
    attachment: File | None = None
    logo: File | None = None

    @property
    def sender_domain(self):
        return self.sender.split("@")[1]


@functools.cache
def vocabulary():
    """50,000 words, the frequent and short ones first."""
    draw = random.Random(0)
    onsets = "b c d f g h l m n p r s t v w st tr ch sh pl gr".split()
    endings = "a e i o u an en in er or es al it on ea ou".split()

    words = {}
    while len(words) < 50_000:
        syllables = 1 if len(words) < 150 else draw.choice((2, 2, 3)) if len(words) < 5000 else draw.choice((2, 3, 3, 4))
        words["".join(draw.choice(onsets) + draw.choice(endings) for _ in range(syllables))] = None
    return list(words)


@functools.cache
def zipf_table(is_spam):
    """Has each word as often as Zipf's law says. Spam shares the most frequent words with other mail, and ranks the rest differently."""
    words = vocabulary()
    if is_spam:
        words = words[:100] + words[:99:-1]
    return [word for rank, word in enumerate(words, 1) for _ in range(round(50_000 / rank))]


def sentence(draw, length, is_spam=False):
    return " ".join(draw.choices(zipf_table(is_spam), k=length)).capitalize()


def token(draw, size):
    return base64.urlsafe_b64encode(draw.randbytes(size)).decode().rstrip("=")


def paragraphs(letter):
    """The text that a reader sees. In a newsletter it is a tenth of the bytes."""
    draw = random.Random(f"text {letter.name}")
    room = max(letter.size - HEADER_SIZE, 200)
    if letter.attachment:
        room = COVER_SIZE // 3
    elif letter.kind != "personal":
        room //= 10
    elif has_html(letter):
        room = room * 2 // 5

    is_spam = letter.kind == "spam"
    found = draw.sample(SPAM_PHRASES, 2) if is_spam else []
    while room > 0:
        found.append(" ".join(sentence(draw, draw.randint(5, 16), is_spam) + "." for _ in range(draw.randint(1, 4))))
        room -= len(found[-1])
    return found


def has_html(letter):
    return letter.kind != "personal" or letter.size > 4000


def newsletter_html(letter, texts, size, draw):
    """Tables with the styles of the sender, and tracking links that no other message has."""
    house = random.Random(letter.sender_domain)
    styles = [
        f"padding:{house.randrange(30)}px {house.randrange(30)}px;font-family:Helvetica,Arial,sans-serif;color:#{house.randbytes(3).hex()};"
        f"font-size:{house.randint(12, 24)}px;line-height:{house.randint(16, 32)}px;mso-line-height-rule:exactly;border-collapse:collapse"
        for _ in range(12)
    ]
    sheet = "".join(f".{token(house, 4)}{{{style}}}\n" for style in styles[: size // 2000])
    logo = '<img src="cid:logo" alt="" width="160">' if letter.logo else ""
    pieces = [f'<!DOCTYPE html>\n<html><head><meta charset="utf-8"><style>\n{sheet}</style></head><body>{logo}\n']

    used = len(pieces[0])
    for number, text in enumerate(texts, 1):
        link = f"https://click.{letter.sender_domain}/c/{token(draw, 90)}"
        content = f'<p style="{draw.choice(styles)}">{text} <a href="{link}">More&nbsp;»</a></p>'
        while used + len(content) < size * number // len(texts) - 150:
            table = f'<table role="presentation" width="{draw.randrange(100, 700, 20)}" cellpadding="0" cellspacing="0" border="0">'
            content = f'{table}\n  <tr><td align="left" style="{draw.choice(styles)}">\n{content}\n  </td></tr>\n</table>'
        pieces.append(content)
        used += len(content)
    return "\n".join(pieces) + "\n</body></html>\n"


def file_content(file):
    """Returns the media type and the bytes. Only the spreadsheet and a tenth of a PDF can be compressed."""
    draw = random.Random(file.seed)
    if file.kind == "jpg":
        start = bytes.fromhex("ffd8ffe000104a46494600010100000100010000ffc00011080100018003012200021101031101")
        return "image/jpeg", start + draw.randbytes(file.size) + b"\xff\xd9"

    if file.kind == "zip":
        archive = io.BytesIO()
        with zipfile.ZipFile(archive, "w") as writer:
            writer.writestr(zipfile.ZipInfo("scan.jpg"), draw.randbytes(file.size))
        return "application/zip", archive.getvalue()

    content = bytearray(b"%PDF-1.7\n" if file.kind == "pdf" else b"")
    for number in itertools.count(1):
        room = file.size - len(content)
        if room <= 0:
            return "application/pdf" if file.kind == "pdf" else "application/vnd.ms-excel", bytes(content)
        if file.kind == "pdf":
            stream = draw.randbytes(min(room, draw.randint(2000, 40_000)))
            widths = " ".join(draw.choices(["278", "333", "500", "556", "611", "667", "722"], k=len(stream) // 36))
            content += f"{number} 0 obj\n<< /Widths [{widths}] /Length {len(stream)} >>\nstream\n".encode()
            content += stream + b"\nendstream\nendobj\n"
        else:
            content += f"{number}\t{sentence(draw, 6)}\t{draw.randrange(100_000) / 100}\tEUR\t{draw.randrange(40)}\r\n".encode()


def file_part(file, fields):
    media_type, content = file_content(file)
    return f"Content-Type: {media_type}\nContent-Transfer-Encoding: base64\n{fields}\n\n".encode() + base64.encodebytes(content)


def text_part(subtype, text):
    header = f"Content-Type: text/{subtype}; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\n\n"
    return header.encode() + binascii.b2a_qp(text.encode())


def multipart(subtype, parts, draw):
    boundary = f"=_{draw.randbytes(12).hex()}".encode()
    body = b"".join(b"--%s\n%s\n" % (boundary, part) for part in parts)
    return b'Content-Type: multipart/%s;\n boundary="%s"\n\n%s--%s--\n' % (subtype.encode(), boundary, body, boundary)


def content(letter, draw):
    texts = paragraphs(letter)
    plain = "\n\n".join(textwrap.fill(text, 72) for text in texts) + "\n"
    part = text_part("plain", plain)

    if has_html(letter):
        if letter.kind == "personal":
            html = "".join(f'<div dir="ltr">{text}</div><div><br></div>\n' for text in texts)
        else:
            room = letter.size - HEADER_SIZE - len(plain) - (letter.logo.size * 1.37 if letter.logo else 0)
            html = newsletter_html(letter, texts, int(room / 1.08), draw)
        rich = text_part("html", html)
        if letter.logo:
            rich = multipart("related", [rich, file_part(letter.logo, "Content-ID: <logo>\nContent-Disposition: inline")], draw)
        part = multipart("alternative", [part, rich], draw)

    if letter.attachment:
        disposition = f'Content-Disposition: attachment; filename="{draw.choice(vocabulary())}.{letter.attachment.kind}"'
        part = multipart("mixed", [part, file_part(letter.attachment, disposition)], draw)
    return part


def header(letter, draw):
    domain = letter.sender_domain
    date = email.utils.formatdate()
    fields = []

    if domain != DOMAIN:
        for hop in range(draw.randint(1, 3)):
            client = f"app{draw.randrange(40)}.{domain} (app.{domain} [10.{hop}.{draw.randrange(256)}.{draw.randrange(1, 255)}])"
            fields.append(f"Received: from {client}\n\tby mail.{domain} with ESMTPS id {token(draw, 9)};\n\t{date}")
        fields.append("X-Message-State: " + "\n\t".join(token(draw, 54) for _ in range(draw.randint(2, 8))))

    fields += [
        f'From: "{letter.sender.split("@")[0].title()} {domain.split(".")[0].title()}" <{letter.sender}>',
        "To: " + ",\n ".join(letter.recipients),
        f"Subject: {sentence(draw, draw.randint(3, 8), letter.kind == 'spam')}",
        f"Date: {date}",
        f"Message-ID: <{letter.name}@{domain}>",
        "MIME-Version: 1.0",
    ]

    if letter.kind == "newsletter":
        fields.append(f"List-Id: <news.{domain}>\nList-Unsubscribe: <https://{domain}/leave/{token(draw, 48)}>")
        fields.append(f"List-Unsubscribe-Post: List-Unsubscribe=One-Click\nFeedback-ID: {draw.randrange(10**8)}:news:{domain}")
    elif letter.kind == "personal" and draw.random() < 0.5:
        earlier = [f"<{token(draw, 18)}@{domain}>" for _ in range(draw.randint(1, 5))]
        fields.append(f"In-Reply-To: {earlier[-1]}\nReferences: " + "\n ".join(earlier))
    return "\n".join(fields).encode() + b"\n"


def compose(letter):
    draw = random.Random(letter.name)
    return (header(letter, draw) + content(letter, draw)).replace(b"\n", b"\r\n")
