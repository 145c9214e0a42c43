# shellcheck shell=sh disable=SC2086
# Keeps the view until stdin closes and its commands have ended, which may outlive the daemon. Then it ends the servers
# in the view. It runs in the view's own folder, where enter.sh makes a file commands/PID for each command.

# Whether the process $1 exists, and is in this view.
is_here() { [ "/proc/$1/ns/mnt" -ef /proc/$$/ns/mnt ]; }

is_server() { is_here "$1" && grep -qaF @signs@ "/proc/$1/cmdline" "/proc/$1/environ"; }

wait_for_commands() {
  for file in commands/*; do
    pid=${file##*/}
    while is_here "$pid" && ! is_server "$pid"; do sleep 1; done
  done
}

list_servers() {
  for folder in /proc/[0-9]*; do
    pid=${folder##*/}
    if is_server "$pid"; then echo "$pid"; fi
  done
}

# All servers together get five seconds to exit before they are killed.
end_servers() {
  servers=$(list_servers)
  kill $servers

  tenths_left=50
  for pid in $servers; do
    while is_here "$pid" && [ $((tenths_left -= 1)) -gt 0 ]; do sleep 0.1; done
    if is_here "$pid"; then kill -KILL "$pid"; fi
  done
}

echo ready
exec >/dev/null 2>&1

# Stdin closes without a line if the daemon crashes or restarts. The runner may then begin group items for a second.
read -r _ || sleep 2
wait_for_commands
end_servers
