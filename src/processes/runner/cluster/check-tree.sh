# shellcheck shell=sh
# Ends the script unless this host sees the tree as the login host does, although it caches names and attributes. The
# list of changes begins with its own time. Each further line has the time at which a change was found, the path's
# ctime as `stat` prints it, and the path. A host notes up to which time it has checked, and checks only what is later.
(
  export PATH="/usr/bin:/bin:$PATH" LC_ALL=C TZ=UTC0
  list=@list@
  note=checked-by-$(uname -n)

  # Prints those of the changes $2 that this host shows as `different` or as `older`, as $1 says. The stamp of a path
  # that is gone sorts after its last ctime. A job that runs meanwhile may have changed or removed any path.
  shown_as() {
    {
      printf '. . . .\n%s\n' "$2" | cut -d ' ' -f 4- | tr '\n' '\0' | xargs -0 stat -c '%z %n'
      printf '\n%s\n' "$2"
    } | awk -v asked="$1" '
      { stamp = $1 " " $2 " " $3; path = substr($0, length(stamp) + 2) }
      $0 == "" { is_listed = 1; next }
      !is_listed { shown[path] = stamp; next }
      !(path in shown) { if (asked == "different" && $3 != "gone") print; next }
      asked == "different" ? shown[path] != stamp : shown[path] < stamp
      END { exit !("." in shown) }'
  }

  # NFS renews the attributes of what is opened, and forgets the names in a folder that has changed: see nfs(5). On
  # other file systems, the attempt to make a name has it looked up anew. `link` fails, since / is a folder.
  renew() {
    while IFS= read -r change; do
      path=${change#* * * }
      link / "$path"
      if [ ! -L "$path" ] && { [ -f "$path" ] || [ -d "$path" ]; }; then true < "$path"; fi
    done
  }

  refuse() {
    printf '%s %s' "$(uname -n)" "$1" > @refusal@
    exit 1
  }

  cd @records@ || exit
  read -r checked < "$note"
  changes=$(awk -v checked="$checked" 'NR > 1 && $1 > checked + 0 { print substr($0, length($1) + 2) }' "$list") &&
    different=$(shown_as different "$changes") ||
    refuse 'cannot check that it sees the newest files: that needs awk, xargs and "stat -c"'

  if [ -n "$different" ]; then
    printf '%s\n' "$different" | renew
    older=$(shown_as older "$different" | head -n 1)
    [ -z "$older" ] || refuse "still sees an old version of ${older#* * * ../*/*/} on the shared disk. Try again in a minute"
  fi
  head -n 1 "$list" > "$note" || true
) </dev/null >/dev/null 2>&1 || exit 125
