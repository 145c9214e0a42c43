# shellcheck shell=sh disable=SC2086
# Keeps the view until stdin closes and its commands have ended, which may outlive the daemon. Then it ends the servers
# in the view. The servers get five seconds to exit before they are killed.
echo ready; exec >/dev/null 2>&1
# Stdin closes without a line if the daemon crashes or restarts. The runner may then begin group items for a second.
read -r _ || sleep 2
is_here() { [ "/proc/$1/ns/mnt" -ef /proc/$$/ns/mnt ]; }
is_server() { is_here "$1" && grep -qaF @signs@ "/proc/$1/cmdline" "/proc/$1/environ"; }
for pid in commands/*; do
  while is_here "${pid##*/}" && ! is_server "${pid##*/}"; do sleep 1; done
done
servers=$(for pid in /proc/[0-9]*; do if is_server "${pid##*/}"; then echo "${pid##*/}"; fi; done)
kill $servers
waits=50
for pid in $servers; do
  while is_here "$pid" && [ $((waits -= 1)) -gt 0 ]; do sleep 0.1; done
  if is_here "$pid"; then kill -KILL "$pid"; fi
done
