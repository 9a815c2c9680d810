"""Builds the container format of Outlook's winmail.dat, TNEF (MS-OXTNEF)."""

import struct


def numbers(*values):
    return struct.pack(f"<{len(values)}I", *values)


def words(*values):
    return struct.pack(f"<{len(values)}H", *values)


def attribute(id, data, level=1):
    return bytes([level]) + numbers(id, len(data)) + data + words(sum(data) % 65536)


def container(*attributes):
    version, code_page = attribute(0x69006, numbers(0x10000)), attribute(0x69007, numbers(1252, 0))
    return numbers(0x223E9F78) + words(1) + version + code_page + b"".join(attributes)
