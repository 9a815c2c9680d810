"""What each event does to the holders of each kind of credential: they end, they go on, or the pair cannot occur (-).

The rows are the events of revocation_events.py, and the columns the kinds of revocation_kinds.py.
"""

import enum

# Connections, requests, streams and push subscriptions last while their credential would pass a login.
LIVE = """
                     password scram hash ldap app oauth cert token session remembered passkey desk-session desk-token
password_set         END      END   END  -    on  on    on   on    END     END        END     END          on
password_changed     END      END   END  -    on  on    on   on    END     END        END     END          on
password_reset       END      END   END  -    on  on    on   on    END     END        END     END          on
app_password_removed on       on    on   on   END on    on   on    on      on         on      on           on
token_deleted        on       on    on   on   on  on    on   END   on      on         on      on           END
passkey_removed      on       on    on   on   on  on    on   on    on      on         END     on           on
logout               on       on    on   on   on  on    on   on    END     END        END     END          on
session_end          on       on    on   on   on  on    on   on    END     END        END     END          on
expiry               -        -     -    -    END on    END  END   -       -          -       -            END
factor_turned_on     END      END   END  END  on  on    on   on    END     END        END     END          on
factor_enforced      END      END   END  END  on  on    on   on    END     END        END     END          on
account_suspended    END      END   END  END  END END   END  END   END     END        END     END          END
tenant_suspended     END      END   END  END  END END   END  END   END     END        END     END          END
account_deleted      END      END   END  END  END END   END  END   END     END        END     END          END
account_secured      END      END   END  END  END END   END  END   END     END        END     END          END
entry_removed        -        -     -    END  -   -     -    -     -       -          -       -            -
role_lost            on       on    on   on   on  on    on   on    on      on         on      END          END
colleague_promoted   -        -     -    -    -   -     -    -     -       -          -       on           on
renamed              on       on    on   on   on  on    on   on    on      on         on      on           on
other_app_passwords  on       on    on   on   on  on    on   on    on      on         on      on           on
quota_changed        on       on    on   on   on  on    on   on    on      on         on      on           on
"""

# Scheduled mail and public links outlast a logout and a new password, but not the app password or token that has made them.
DEFERRED = """
                     password scram hash ldap app oauth cert token session remembered passkey
password_set         on       on    on   -    on  on    on   on    on      on         on
password_changed     on       on    on   -    on  on    on   on    on      on         on
password_reset       on       on    on   -    on  on    on   on    on      on         on
app_password_removed on       on    on   on   END on    on   on    on      on         on
token_deleted        on       on    on   on   on  on    on   END   on      on         on
passkey_removed      on       on    on   on   on  on    on   on    on      on         on
logout               on       on    on   on   on  on    on   on    on      on         on
session_end          on       on    on   on   on  on    on   on    on      on         on
expiry               -        -     -    -    END on    on   END   -       -          -
factor_turned_on     on       on    on   on   on  on    on   on    on      on         on
factor_enforced      on       on    on   on   on  on    on   on    on      on         on
account_suspended    END      END   END  END  END END   END  END   END     END        END
tenant_suspended     END      END   END  END  END END   END  END   END     END        END
account_deleted      END      END   END  END  END END   END  END   END     END        END
account_secured      END      END   END  END  END END   END  END   END     END        END
entry_removed        -        -     -    END  -   -     -    -     -       -          -
role_lost            on       on    on   on   on  on    on   on    on      on         on
colleague_promoted   -        -     -    -    -   -     -    -     -       -          -
renamed              on       on    on   on   on  on    on   on    on      on         on
other_app_passwords  on       on    on   on   on  on    on   on    on      on         on
quota_changed        on       on    on   on   on  on    on   on    on      on         on
"""

# Invitations and recovery addresses for colleagues also end when their maker no longer outranks the colleague.
TAKEOVER = """
                     desk-session desk-token
password_set         on           on
password_changed     on           on
password_reset       on           on
app_password_removed on           on
token_deleted        on           END
passkey_removed      on           on
logout               on           on
session_end          on           on
expiry               -            END
factor_turned_on     on           on
factor_enforced      on           on
account_suspended    END          END
tenant_suspended     END          END
account_deleted      END          END
account_secured      END          END
entry_removed        -            -
role_lost            END          END
colleague_promoted   END          END
renamed              on           on
other_app_passwords  on           on
quota_changed        on           on
"""


class Fate(enum.Enum):
    ENDS = "END"
    GOES_ON = "on"
    IMPOSSIBLE = "-"


def parse(table):
    kinds, *rows = (line.split() for line in table.strip().splitlines())
    return {(event, kind): Fate(cell) for event, *cells in rows for kind, cell in zip(kinds, cells, strict=True)}


# A new login differs from an open connection in two places.
LOGIN = parse(LIVE) | {
    # An access token lasts minutes, and its connection days.
    ("expiry", "oauth"): Fate.ENDS,
    # The server stores nothing about a certificate, so only its authority can end it.
    ("account_secured", "cert"): Fate.GOES_ON,
}

# By the purpose of the holder, and then by event and kind.
FATES = {"live": parse(LIVE), "login": LOGIN, "deferred": parse(DEFERRED), "takeover": parse(TAKEOVER)}
