- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ item.value }}"
    dest: "/var/cache/{{ item.key }}"
    mode: "0644"
  loop: "{{ {'angarium.deb': angarium_package, 'angarium-mta.deb': angarium_mta_package} | dict2items | selectattr('value') }}"

# The apt module installs files with dpkg, which cannot remove another mail server.
- name: Install or upgrade the package
  ansible.builtin.command: apt-get install --yes /var/cache/angarium.deb {{ '/var/cache/angarium-mta.deb' if angarium_mta_package else '' }}
  environment: { DEBIAN_FRONTEND: noninteractive, LC_ALL: C }
  register: angarium_installation
  changed_when: "'Setting up angarium' in angarium_installation.stdout"

- name: Manage the configuration
  when: angarium_config | length > 0
  block:
    - name: Create its directory
      ansible.builtin.file: { path: /etc/angarium, state: directory, mode: "0755" }

    - name: Write the configuration
      ansible.builtin.template:
        src: "{{ angarium_config }}"
        dest: /etc/angarium/angarium.toml
        mode: "0644"
        validate: angarium check config --config %s
      notify: Reload Angarium

- name: Start the server and add the first account
  ansible.builtin.command:
    # The module fails if a command ends before its input is written, and setup reads none if the account exists.
    argv: "{{ ['sh', '-c', 'cat | angarium setup \"$@\"', 'sh', '--domain', angarium_domain, '--account', angarium_account]
      + ([] if angarium_config else ['--hostname', angarium_hostname]) }}"
    stdin: "{{ angarium_password }}"
  register: angarium_setup
  changed_when: "'done: ' in angarium_setup.stdout"
  # The arguments of the module contain the password, so the next task reports failures.
  no_log: true
  failed_when: false

- name: Show the DNS records, or why the setup has failed
  ansible.builtin.debug:
    msg: "{{ angarium_setup.stdout_lines + angarium_setup.stderr_lines }}"
  when: angarium_setup is not skipped and (angarium_setup is changed or angarium_setup.rc != 0)
  failed_when: angarium_setup.rc != 0
