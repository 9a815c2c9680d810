-- If a passdb returns the hash, Dovecot caches that and computes it again at each login. If the passdb itself verifies the password,
-- as PAM and an LDAP bind do, the cache saves the hash, as Angarium's does.
function auth_password_verify(request, password)
  if request:password_verify("@hash@", password) > 0 then
    return dovecot.auth.PASSDB_RESULT_OK, {}
  end
  return dovecot.auth.PASSDB_RESULT_PASSWORD_MISMATCH, ""
end
