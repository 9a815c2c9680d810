"""Exim and Dovecot on the usual ports, with the files that two hosting panels keep. The configuration of Exim is our own.

example.org and example.net are laid out as by HestiaCP, shop.example and its alias domain store.example as by cPanel.
The program is found by EXIM. It is only unpacked, so its user exists only in the mount namespace of the test.
"""

import os
import pathlib
import shutil
import signal

from lib.ldap_servers import is_open
from lib.old_site import password_of, run
from server import until
from small_site import OF_2_3, OF_2_4, SmallSite, is_2_4

ALICE, BOB, CAROL, DAVE = "alice@example.org", "bob@example.org", "carol@example.net", "dave@example.org"
ERIN, FRANK = "erin@shop.example", "frank@shop.example"
PRINTER = "127.0.5.7"
MAIL_USER = 8

CONFIGURATION = r"""
exim_path = HERE/exim4
exim_user = mail
exim_group = mail
# The program is not installed with setuid.
deliver_drop_privilege = true
spool_directory = HERE/queue
log_file_path = HERE/queue/%slog
keep_environment =
primary_hostname = mail.example.org
local_interfaces = 127.0.0.1
daemon_smtp_ports = 25 : 465 : 587
tls_on_connect_ports = 465
tls_certificate = ${if eq{$tls_in_sni}{mail.shop.example}{HERE/tls/shop.pem}{HERE/tls/main.pem}}
message_size_limit = 30M
auth_advertise_hosts = ${if def:tls_in_cipher{*}{127.0.0.1}}
host_lookup =

domainlist local_domains = @ : dsearch;HERE/domains : lsearch;HERE/etc/localdomains
hostlist office = 127.0.0.1 : 127.0.5.0/24
hostlist partners = 127.0.6.0/24
acl_smtp_rcpt = recipient

OF_DOMAIN = HERE/domains/${lookup{$domain}dsearch{HERE/domains}}
OF_SENDER = HERE/domains/${lookup{$sender_address_domain}dsearch{HERE/domains}}
OWNER = HERE/home/${lookup{$domain}lsearch{HERE/etc/userdomains}}
OF_CUSTOMER = OWNER/etc/${lookup{$domain}dsearch{OWNER/etc}}
AUTHOR = ${lookup{${lc:${domain:$h_from:}}}dsearch{HERE/keys}}

begin acl
recipient:
  deny    senders = lsearch;HERE/etc/blocked
  deny    authenticated = *
          ratelimit = 12 / 1h / strict / $authenticated_id
  deny    authenticated = *
          condition = ${if !eq{$sender_address_domain}{${domain:$authenticated_id}}}
  accept  authenticated = *
  accept  hosts = +office
  deny    condition = ${if !eq{$received_port}{25}}
  deny    sender_domains = +local_domains : *.invalid
  accept  domains = branch.example
  require domains = +local_domains
          verify = recipient
  accept

begin routers
branch:
  driver = manualroute
  route_list = branch.example 127.0.0.1::2527
  self = send
  transport = to_branch
provider:
  driver = manualroute
  domains = !+local_domains
  condition = ${if exists{OF_SENDER/smtp_relay.conf}}
  route_data = ${lookup{host}lsearch{OF_SENDER/smtp_relay.conf}}::${lookup{port}lsearch{OF_SENDER/smtp_relay.conf}}
  self = send
  transport = with_login
others:
  driver = manualroute
  domains = !+local_domains
  route_list = * 127.0.0.1::2526
  self = send
  transport = outgoing
  no_more

system_aliases:
  driver = redirect
  domains = @
  data = ${lookup{$local_part}lsearch{HERE/etc/aliases}}

away:
  driver = accept
  domains = dsearch;HERE/domains
  condition = ${if exists{OF_DOMAIN/autoreply.$local_part.msg}}
  transport = reply
  no_verify
  unseen
aliases:
  driver = redirect
  domains = dsearch;HERE/domains
  data = ${lookup{$local_part@$domain}lsearch{OF_DOMAIN/aliases}}
  unseen
only_forwarded:
  driver = accept
  domains = dsearch;HERE/domains
  local_parts = lsearch;OF_DOMAIN/fwd_only
  transport = nowhere
# As in Vexim, a group takes no bounces, and a router names a user's Maildir as a file.
group:
  driver = redirect
  domains = example.org
  local_parts = staff
  senders = ^.+
  data = bob@example.org
by_path:
  driver = redirect
  domains = example.org
  local_parts = bob
  data = HERE/mail/bob/Maildir/
  directory_transport = named_maildir
blocked_subjects:
  driver = redirect
  condition = ${lookup{$h_subject:}lsearch{HERE/etc/subjects}{yes}{no}}
  data = :blackhole:
mailbox:
  driver = accept
  domains = dsearch;HERE/domains
  local_parts = lsearch;OF_DOMAIN/passwd
  local_part_suffix = +*
  local_part_suffix_optional
  transport = maildir
end_of_alias:
  driver = accept
  domains = dsearch;HERE/domains
  condition = ${lookup{$local_part@$domain}lsearch{OF_DOMAIN/aliases}{yes}{no}}
  transport = nowhere
catch_all:
  driver = redirect
  domains = dsearch;HERE/domains
  data = ${lookup{*@$domain}lsearch{OF_DOMAIN/aliases}}

user_filter:
  driver = redirect
  domains = lsearch;HERE/etc/userdomains
  local_parts = dsearch;OF_CUSTOMER
  file = OF_CUSTOMER/$local_part_data/filter
  allow_filter
  ignore_enotdir
  user = mail
  no_verify
valiases:
  driver = redirect
  domains = dsearch;HERE/etc/valiases
  data = ${lookup{$local_part@$domain}lsearch{HERE/etc/valiases/$domain_data}}
  allow_fail
  pipe_transport = program
virtual_user:
  driver = accept
  domains = lsearch;HERE/etc/userdomains
  local_parts = lsearch;OF_CUSTOMER/passwd
  address_data = ${lookup{$local_part}lsearch{OF_CUSTOMER/quota}}
  transport = virtual_maildir
vdomainaliases:
  driver = redirect
  domains = dsearch;HERE/etc/vdomainaliases
  data = ${quote_local_part:$local_part}@${lookup{$domain}lsearch{HERE/etc/vdomainaliases/$domain_data}}
default_address:
  driver = redirect
  domains = dsearch;HERE/etc/valiases
  data = ${lookup{*}lsearch{HERE/etc/valiases/$domain_data}}
  allow_fail

begin transports
outgoing:
  driver = smtp
  dkim_domain = AUTHOR
  dkim_selector = mail
  dkim_private_key = ${if exists{HERE/keys/$dkim_domain}{HERE/keys/AUTHOR}{0}}
# With one transport for both, Exim would send the branch's waiting mail over its connection to the smart host.
to_branch:
  driver = smtp
with_login:
  driver = smtp
  hosts_require_auth = *
reply:
  driver = autoreply
  file = OF_DOMAIN/${lookup{autoreply.$local_part.msg}dsearch{OF_DOMAIN}}
  from = $local_part@$domain
  to = $sender_address
  subject = Re: $h_subject:
nowhere:
  driver = appendfile
  file = /dev/null
maildir:
  driver = appendfile
  maildir_format
  directory = HERE/mail/${lookup{$local_part}lsearch,ret=key{OF_DOMAIN/passwd}}/Maildir
  quota = ${extract{6}{:}{${lookup{$local_part}lsearch{OF_DOMAIN/passwd}}}}M
named_maildir:
  driver = appendfile
  maildir_format
virtual_maildir:
  driver = appendfile
  maildir_format
  directory = HERE/mail/${lookup{$local_part}lsearch,ret=key{OF_CUSTOMER/passwd}}/Maildir
  quota = $address_data
program:
  driver = pipe

begin retry
* * F,1d,1h

begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  server_prompts = :
  server_condition = ${if eq{$auth3}{${lookup{$auth2}lsearch{HERE/etc/disabled}{}{${local_part:$auth2}-secret}}}}
  server_set_id = $auth2
login:
  driver = plaintext
  public_name = LOGIN
  client_send = : ${lookup{user}lsearch{OF_SENDER/smtp_relay.conf}} : ${lookup{pass}lsearch{OF_SENDER/smtp_relay.conf}}
"""

FILES = {
    "domains/example.org/aliases": f"""sales@example.org:{ALICE},{CAROL}
team@example.org:sales@example.org,office@branch.example
{BOB}:bob@outside.example
{DAVE}:dave@outside.example
noreply@example.org::blackhole:
""",
    "domains/example.org/fwd_only": "dave\n",
    "domains/example.org/autoreply.alice.msg": "Back on Monday.\nGrüße, ${Alice}\n",
    "domains/example.net/aliases": f"*@example.net:{CAROL}\ninfo@example.net:{CAROL}\n",
    "domains/example.net/fwd_only": "",
    "domains/example.net/smtp_relay.conf": "host:127.0.0.1\nport:2528\nuser:customer\npass:relay-secret\n",
    "etc/aliases": f"postmaster: root\nroot: {FRANK}\n",
    "etc/blocked": "",
    "etc/disabled": f"{DAVE}\n",
    "etc/subjects": "",
    "etc/localdomains": "shop.example\nstore.example\n",
    "etc/userdomains": "shop.example: acme\n",
    "etc/vdomainaliases/store.example": "store.example: shop.example\n",
    "etc/valiases/shop.example": f"""orders@shop.example: {ERIN}, {FRANK}
tickets@shop.example: "|/bin/cat"
{ERIN}: {ERIN}, "|HERE/bin/autorespond {ERIN} HERE/home/acme/.autorespond"
*: :fail: No Such User Here
""",
    "bin/autorespond": "#!/bin/sh\ncat >/dev/null\n",
    f"home/acme/.autorespond/{ERIN}": f'From: "Erin" <{ERIN}>\nContent-type: text/plain; charset=utf-8\nSubject: Away\n\nAsk Frank.\n',
    f"home/acme/.autorespond/{ERIN}.json": '{"start": null, "stop": 4102401600, "interval": 28800}',
    "home/acme/etc/shop.example/passwd": "erin:x:8:8::HERE/mail/erin:\nfrank:x:8:8::HERE/mail/frank:\n",
    "home/acme/etc/shop.example/quota": "erin:5242880\n",
    "home/acme/etc/shop.example/erin/filter": "# Exim filter\n\nif not first_delivery and error_message then finish endif\n",
    "home/acme/etc/shop.example/frank/filter": '# Exim filter\nif $h_subject: contains "invoice" then deliver tax@outside.example endif\n',
}

# The quotas in MiB. Only Exim knows them.
QUOTAS = {ALICE: 100, BOB: 0, DAVE: 0, CAROL: 7}


class EximSite(SmallSite):
    def __init__(self, program):
        super().__init__(program)
        self.exim = shutil.copy(os.environ["EXIM"], self.directory / "exim4")
        self.configuration = self.directory / "exim.conf"
        self.options = ["--exim", self.configuration, "--exim-program", self.exim, "--dovecot", self.dovecot]

        # A mount on /etc/passwd alone would end when the machine replaces that file, as the installation of a package does.
        run("cp", "--archive", "/etc", self.directory / "machine")
        self.append("machine/passwd", "Debian-exim:x:8:8::/:/bin/false\n")
        self.append("machine/group", "Debian-exim:x:8:\n")
        self.mount(self.directory / "machine", "/etc")

        # The strangers of these checks are on loopback, which is trusted by default.
        self.append("new/angarium.toml", '[inbound]\ntrusted = ["127.0.0.1/32"]\n')
        for name, text in FILES.items():
            self.write(name, text)
        (self.directory / "bin/autorespond").chmod(0o755)
        self.write("exim.conf", CONFIGURATION)
        self.write_users()
        self.write_keys()
        (self.directory / "queue").mkdir()
        for name in "queue", "mail":
            os.chown(self.directory / name, MAIL_USER, MAIL_USER)

    def write_users(self):
        def line(address, rest):
            return f"{address.split('@')[0]}:{run('openssl', 'passwd', '-6', password_of(address)).strip()}:{rest}\n"

        for domain in "example.org", "example.net":
            lines = [line(address, f"8:8:::{quota}") for address, quota in QUOTAS.items() if address.endswith(domain)]
            self.write(f"domains/{domain}/passwd", "".join(lines))
        self.write("home/acme/etc/shop.example/shadow", line(ERIN, "::::::") + line(FRANK, "::::::"))

    def write_keys(self):
        for name in "tls", "keys":
            (self.directory / name).mkdir()
        for name, host in ("main", "mail.example.org"), ("shop", "mail.shop.example"):
            file = self.directory / f"tls/{name}.pem"
            request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={host} -addext subjectAltName=DNS:{host}"
            run("openssl", *request.split(), "-keyout", file, "-out", file)
            file.chmod(0o644)
        for domain in "example.org", "shop.example":
            run("openssl", "genrsa", "-out", self.directory / "keys" / domain, "2048")
            (self.directory / "keys" / domain).chmod(0o644)

    def start(self):
        files = ["HERE/domains/%d/passwd", "HERE/home/acme/etc/%d/shadow"]
        settings = "".join(f"passdb {{\ndriver = passwd-file\nargs = username_format=%n {file}\n}}\n" for file in files)
        settings += "userdb {\ndriver = static\nargs = uid=8 gid=8\n}\nfirst_valid_uid = 8\n"
        self.write("dovecot.conf", (OF_2_4 if is_2_4() else OF_2_3) + self.dovecot_base + settings)
        self.callback(self.stop)
        self.callback(self.new.stop)
        self.start_dovecot()
        self.start_exim()

    def run_exim(self, *arguments, **options):
        return run(self.exim, "-C", self.configuration, *arguments, **options)

    def start_exim(self):
        self.run_exim("-bd", "-q1h", "-oP", self.directory / "queue/pid")
        until("Exim listens", lambda: is_open(587))

    def stop(self):
        self.stop_exim()
        super().stop()

    def stop_exim(self):
        file = self.directory / "queue/pid"
        if file.exists() and pathlib.Path(f"/proc/{int(file.read_text())}").exists():
            os.kill(int(file.read_text()), signal.SIGKILL)
