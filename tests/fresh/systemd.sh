# Machines that run systemd in namespaces of their own; sourced by scripts that `scripts/in-debian.sh` runs.
# They are switched off when the script ends.
declare -A init=()
mkdir -p /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
groups=$(mktemp -d /sys/fs/cgroup/pervade-XXXXXX)
trap 'for machine in "${!init[@]}"; do power_off "$machine"; done; rmdir "$groups"' EXIT

# boot NAME ROOT. Control groups, devices and the network are its own, and the kernel's settings cannot be written.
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
  # A root that is a mount, as systemd wants it.
  root=/mnt
  mount --bind "$1" $root
  mount -t proc proc $root/proc
  mount --bind $root/proc/sys $root/proc/sys
  mount -o remount,bind,ro $root/proc/sys
  mount -t tmpfs tmpfs $root/run
  # A service sees the credentials that systemd mounts for it.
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

# on NAME COMMAND...: runs it there, in /root.
on() {
  nsenter --target "${init[$1]}" --all --root --wd env --chdir=/root "${@:2}"
}

power_off() {
  kill -KILL "${init[$1]}" 2> /dev/null || true
  unset "init[$1]"
  # Its services end a moment later.
  for _ in $(seq 100); do
    find "$groups/$1" -depth -type d -exec rmdir {} + 2> /dev/null || true
    [ -d "$groups/$1" ] || break
    sleep 0.1
  done
}
