# shellcheck shell=sh disable=SC2034
# distccd starts this in the place of a compiler, with an archive of file-copies.ts, `-o` and the path of
# the object. All messages go to stdout, since distccd writes its own into the compiler's stderr.
# serve-slot.sh waits for the line on descriptor 3.
archive=$1 object=$3
(
  cd "$TMPDIR" && tar -xf "$archive" || exit 126
  # shellcheck source=/dev/null
  . ./command
) 2>&1 3>&-
code=$?
echo >&3
exit "$code"
