# shellcheck shell=sh disable=SC2094
# Holds one slot of a node, and hands one request after the other to distccd. Each comes on stdin as
# a line with its size, and its bytes in gzip. The answers go to stdout. `head` may read ahead, so
# the next request is sent only after the line `ready` on stderr. Before the first, the line
# `folder PATH` says where the requests are unpacked.
user=$(id -u)
# Under root, distccd becomes the user nobody, who can't enter a private TMPDIR.
[ "$user" != 0 ] || TMPDIR=/tmp
folder=$(mktemp -d "${TMPDIR:-/tmp}/meshwork-compile-XXXXXX") || exit
trap 'trap "" HUP INT TERM; rm -rf "$folder"' EXIT
trap 'exit 1' HUP INT TERM PIPE
mkdir -m 700 "$folder/files" && mkfifo -m 600 "$folder/ended" || exit
if [ "$user" = 0 ]; then
  chmod 711 "$folder" && chown nobody "$folder/files" || exit
  set -- --user nobody
fi
TMPDIR=$(cd "$folder/files" && pwd -P) || exit
export TMPDIR CCACHE_DISABLE=1
# A compiler is to find no header of this machine.
unset CPATH C_INCLUDE_PATH CPLUS_INCLUDE_PATH

# With --inetd, distccd looks for the compiler's end only once a second, or when a byte comes. So
# the compiler reports its end on descriptor 3, and distccd then gets bytes until it has gone.
feed() {
  head -c "$size" | gzip -dc || return
  echo ready >&2
  read -r _ <&3
  while sleep 0.001 && echo; do :; done 2>/dev/null
}

printf 'folder %s\nready\n' "$TMPDIR" >&2
while read -r size; do
  # As over ssh, --enable-tcp-insecure only lifts the list of allowed compilers. No port is opened.
  feed 3<"$folder/ended" |
    distccd --inetd --enable-tcp-insecure --nice 0 --log-stderr --log-level error "$@" \
      3>"$folder/ended" 2>"$folder/log" && continue
  cat "$folder/log" >&2
  exit 1
done
