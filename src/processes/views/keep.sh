# shellcheck shell=sh
# Keeps the tree at the project's paths. Linux drops a mount if its folder is removed outside of the view, and moves it
# along if that is renamed. A folder that is then made at the path is somebody else's, so the tree is put on top of it.
# Each line on stdin asks for that. The answer says whether the view now shows the tree at all its paths.
# shellcheck disable=SC2034 # The functions of places.sh read it.
mw_own=@own@
@places@

# Mounts the tree's folder $2 at the path $1 again if need be. It never fails, so that all places get their turn.
mend() {
  if mw_is_shown "$@"; then return 0; fi
  # A missing folder is not made: its owner may be about to move another one there.
  if [ ! -d "$1" ] || [ -L "$1" ]; then return 0; fi
  mount -n --rbind "$2" "$1" || true
}

cd / || exit
while read -r _; do
  mw_each_place mend
  if mw_each_place mw_is_shown; then echo shown; else echo lost; fi
done
