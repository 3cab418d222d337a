# Helpers that boot systemd machines in separate namespaces. Source this file from a script that runs under
# `scripts/in-debian.sh`. The machines are powered off when that script exits.
declare -A init=()
mkdir -p /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
groups=$(mktemp -d /sys/fs/cgroup/pervade-XXXXXX)
trap 'for machine in "${!init[@]}"; do power_off "$machine"; done; rmdir "$groups"' EXIT

# boot NAME ROOT: boots a machine with its own control groups, devices and network. Kernel settings are read-only.
boot() {
  local file=/run/$1
  rm -f "$file.pid"
  mkdir "$groups/$1"
  (
    echo "$BASHPID" > "$groups/$1/cgroup.procs"
    exec unshare --mount --pid --fork --kill-child --cgroup --net --uts --ipc --propagation unchanged \
      bash -euc "$(declare -f become_init); become_init $2 $file.pid"
  ) > "$file.log" 2>&1 &
  until [ -s "$file.pid" ] && init[$1]=$(< "$file.pid") && on "$1" systemctl is-active basic.target > /dev/null 2>&1; do
    kill -0 $! || { cat "$file.log"; exit 1; }
    sleep 0.1
  done
  disown
}

become_init() {
  read -r outside _ < /proc/self/stat
  # systemd requires the root directory to be a mount point.
  root=/mnt
  mount --bind "$1" $root
  mount -t proc proc $root/proc
  mount --bind $root/proc/sys $root/proc/sys
  mount -o remount,bind,ro $root/proc/sys
  mount -t tmpfs tmpfs $root/run
  # Share this mount so that services can see the credentials that systemd mounts for them.
  mkdir $root/run/credentials
  mount -t tmpfs -o mode=755 tmpfs $root/run/credentials
  mount --make-shared $root/run/credentials
  mount -t cgroup2 cgroup2 $root/sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs $root/dev
  for device in null zero full random urandom tty; do
    touch $root/dev/$device
    mount --bind /dev/$device $root/dev/$device
  done
  mkdir $root/dev/shm $root/dev/pts
  mount -t devpts -o newinstance,ptmxmode=666 devpts $root/dev/pts
  ln -s pts/ptmx $root/dev/ptmx
  echo "$outside" > "$2"
  exec chroot $root env -i container=other PATH="$PATH" /lib/systemd/systemd --unit=basic.target
}

# on NAME COMMAND...: runs a command on the machine, in /root.
on() {
  nsenter --target "${init[$1]}" --all --root --wd env --chdir=/root "${@:2}"
}

power_off() {
  kill -KILL "${init[$1]}" 2> /dev/null || true
  unset "init[$1]"
  # The services exit shortly after init, so retry removing their control groups.
  for _ in $(seq 100); do
    find "$groups/$1" -depth -type d -exec rmdir {} + 2> /dev/null || true
    [ -d "$groups/$1" ] || break
    sleep 0.1
  done
}
