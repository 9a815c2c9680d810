# Publish the DNS records, and save this in the directory of Traefik's file provider. Its static configuration needs:
#   --entrypoints.web.address=:80
#   --entrypoints.web.allowacmebypass=true
#   --entrypoints.websecure.address=:443
#   --entrypoints.websecure.transport.respondingtimeouts.readtimeout=1h
#   --certificatesresolvers.letsencrypt.acme.tlschallenge=true

http:
  routers:
    angarium:
      entryPoints: [websecure]
      rule: Host(`@WEB_NAMES@`)
      service: angarium
      tls:
        certResolver: letsencrypt
    # Angarium orders its own certificate, for SMTP and IMAP.
    angarium-challenges:
      entryPoints: [web]
      rule: (Host(`@ALL_NAMES@`)) && PathPrefix(`/.well-known/acme-challenge/`)
      service: angarium
  services:
    angarium:
      loadBalancer:
        servers:
          - url: http://@BACKEND@
