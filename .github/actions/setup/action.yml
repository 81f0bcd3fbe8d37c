name: setup
description: Prepares a privileged Debian container for the scripts in .ci
runs:
  using: composite
  steps:
    - name: Trust the checkout, which belongs to the runner's user
      shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        git config --global --add safe.directory "$GITHUB_WORKSPACE/.git"
    - name: Allow unprivileged user namespaces on the runner's Ubuntu kernel
      shell: bash
      run: |
        setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
        if [ -e "$setting" ]; then echo 0 >"$setting"; fi
    - uses: mamba-org/setup-micromamba@v2
