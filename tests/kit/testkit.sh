# Ports and an MQTT broker for tests in the shell. Source this file.
testkit=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# free_ports VARIABLE...: sets each variable to a port that no other test gets until this shell exits.
free_ports() { read -r "$@" < <(exec python3 "$testkit/testkit.py" $# $$); }

is_listening() { (exec 3<> "/dev/tcp/127.0.0.1/$1") 2> /dev/null; }

# wait_for PID LOG COMMAND...: repeats the command until it succeeds. Prints the log and fails if the process exits or
# a minute passes.
wait_for() {
  local deadline=$((SECONDS + 60))
  until "${@:3}"; do
    if ! kill -0 "$1" 2> /dev/null || [ $SECONDS -ge $deadline ]; then
      echo "the process did not become ready (${*:3}):"
      tail -50 "$2"
      return 1
    fi
    sleep 0.1
  done
}

# start_mosquitto PORT LOG: starts a broker as a background job, whose process ID is then in $!.
start_mosquitto() {
  PATH=$PATH:/usr/sbin mosquitto -p "$1" &> "$2" &
  wait_for $! "$2" is_listening "$1"
}
