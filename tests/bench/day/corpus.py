"""Keeps the messages of a plan in files, with the DKIM signatures of their senders."""

import base64
import hashlib
import multiprocessing
import re
import shutil
import zlib

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from mail import DOMAIN, compose

# Domains share keys, as those of one provider do.
KEYS = 8
SIGNED_FIELDS = [b"from", b"to", b"subject", b"date", b"message-id", b"mime-version", b"content-type"]


def new_rsa_key():
    key = rsa.generate_private_key(65537, 2048)
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def relaxed(field):
    name, value = field.split(b":", 1)
    return name.lower() + b":" + b" ".join(value.split())


def signed(message, domain, key):
    """The canonical form is relaxed/relaxed (RFC 6376 §3.4)."""
    header, body = message.split(b"\r\n\r\n", 1)
    body = re.sub(rb"  +", b" ", body.replace(b"\t", b" ")).replace(b" \r\n", b"\r\n").rstrip(b"\r\n") + b"\r\n"
    digest = base64.b64encode(hashlib.sha256(body).digest())
    signature = b"DKIM-Signature: v=1; a=rsa-sha256; c=relaxed/relaxed; d=%s; s=mail;\r\n" % domain.encode()
    signature += b"\th=%s;\r\n\tbh=%s;\r\n\tb=" % (b":".join(SIGNED_FIELDS), digest)

    fields = {field.split(b":")[0].lower(): field for field in re.split(rb"\r\n(?![ \t])", header)}
    covered = b"\r\n".join(map(relaxed, [*(fields[name] for name in SIGNED_FIELDS), signature]))
    value = base64.encodebytes(key.sign(covered, padding.PKCS1v15(), hashes.SHA256()))
    return signature + b"\r\n\t".join(value.split()) + b"\r\n" + message


class Corpus:
    """Files in `directory` are used again if they were written with the same `stamp`."""

    def __init__(self, plan, directory, stamp):
        self.directory = directory
        self.stamp = stamp
        stamp_file = directory / "stamp"
        is_written = stamp_file.exists() and stamp_file.read_text() == stamp

        if not is_written:
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            for number in range(KEYS):
                (directory / f"{number}.pem").write_bytes(new_rsa_key())
        self.keys = [serialization.load_pem_private_key((directory / f"{number}.pem").read_bytes(), None) for number in range(KEYS)]

        if not is_written:
            self.write_in_parallel(plan.all_letters())
            stamp_file.write_text(stamp)

    def write_in_parallel(self, letters):
        count = multiprocessing.cpu_count()
        writers = [multiprocessing.get_context("fork").Process(target=self.write, args=[letters[first::count]]) for first in range(count)]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join()
            assert writer.exitcode == 0, "the mail was not written"

    def write(self, letters):
        for letter in letters:
            message = compose(letter)
            if letter.sender_domain != DOMAIN:
                message = signed(message, letter.sender_domain, self.key(letter.sender_domain))
            self.path(letter).write_bytes(message)

    def key(self, domain):
        return self.keys[zlib.crc32(domain.encode()) % KEYS]

    def path(self, letter):
        return self.directory / f"{letter.name}.eml"

    def read(self, letter):
        return self.path(letter).read_bytes()

    def size(self, letter):
        return self.path(letter).stat().st_size
