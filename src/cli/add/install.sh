# shellcheck shell=sh
# Replaces the package and the program on another machine, and can undo that. PATH.old is what was there before, and
# the folder PATH.none says that there was nothing.
lib=@lib@ bin=@bin@
# Moves the program $1 to a free name, unless it is a link or `add` has written it.
keep_if_users() {
  if [ ! -e "$1" ] || [ -L "$1" ] || grep -qs '^# Made by .meshwork add' "$1"; then return; fi
  kept=$bin.before-meshwork
  while [ -e "$kept" ]; do kept=$kept~; done
  mv "$1" "$kept"
}
put_in_place() {
  keep_if_users "$bin.old" || return
  for path in "$lib" "$bin"; do
    mkdir -p "${bin%/*}" && rm -rf "$path.old" "$path.none" || return
    if [ -e "$path" ] || [ -L "$path" ]; then mv "$path" "$path.old"; else mkdir "$path.none"; fi || return
  done
  # Bash runs the program if it is installed, since dash would drop the functions that the caller has exported.
  if [ -x /bin/bash ]; then shell=/bin/bash; else shell=/bin/sh; fi
  mv "$lib.new" "$lib" && printf '#!%s\n%s' "$shell" "$1" > "$bin" && chmod 755 "$bin"
}
restore_old() {
  for path in "$lib" "$bin"; do
    if [ -e "$path.old" ] || [ -L "$path.old" ]; then rm -rf "$path" && mv "$path.old" "$path"; fi || return
    if [ -e "$path.none" ]; then rm -rf "$path" "$path.none"; fi
  done
}
forget_old() { keep_if_users "$bin.old" && rm -rf "$lib.old" "$lib.none" "$bin.old" "$bin.none"; }
# Appends to the record $1 those of the further arguments that are folders now.
note_made() {
  record=$1; shift
  [ -d "${record%/*}" ] || return 0
  for folder; do [ ! -d "$folder" ] || printf '%s\n' "$folder" >> "$record" || return; done
}
