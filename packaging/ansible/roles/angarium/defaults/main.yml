# Required: the path of the .deb on the control node, the mail domain, and the name and password of the first account.
# angarium_package: angarium_1.2.0_amd64.deb
# angarium_domain: example.org
# angarium_account: alice
# angarium_password: "{{ vault_angarium_password }}"

# The package angarium-mta, which replaces another mail server: the file of the same version beside the other, if there is one.
angarium_mta_package: "{{ query('fileglob', angarium_package | regex_replace('angarium_([^/]+)_[^/_]+[.]deb$', 'angarium-mta_\\1_all.deb')) | select('search', 'angarium-mta_') | first | default('') }}"

# The host name in the configuration that "angarium setup" writes.
angarium_hostname: "mail.{{ angarium_domain }}"

# A template for /etc/angarium/angarium.toml, which then is managed by Ansible. Without one, the file is written once and then yours.
angarium_config: ""
