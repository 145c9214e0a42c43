# shellcheck shell=sh
# Describes the compiler $2, or else the one of that name in the PATH, as it treats a source with the
# ending $3 and the options that follow. Each line begins with a word that says what it tells. The
# line `sample` comes last, and only if the compiler has answered all that it must. $1 is `here` on
# the machine that has the headers, and `there` on a node that is to compile for it.
export LC_ALL=C CCACHE_DISABLE=1
exec 2>/dev/null
place=$1 ending=$3
command -v distccd | sed 's/^/distccd /'
compiler=$(command -v "$2" || command -v "${2##*/}") || exit 0
shift 3

folder=$(mktemp -d "${TMPDIR:-/tmp}/meshwork-sample-XXXXXX") || exit
trap 'rm -rf "$folder"' EXIT
trap 'exit 1' HUP INT TERM PIPE
source=$folder/sample$ending object=$folder/made/sample.o
mkdir "$folder/made" || exit
echo 'int f(int a, int b); int f(int a, int b) { return a + 1 > a ? a / b : f(b, a); }' >"$source"

tell() {
  printf '%s %s\n' "$1" "${2%%
*}"
}

version=$("$compiler" --version) && target=$("$compiler" -dumpmachine) || exit 0
tell path "$compiler"
tell version "$version"
tell target "$target"
tell stamp "$(ls -lLn "$compiler")"

if [ "$place" = here ]; then
  # In the list of folders, /dev shows where those of the system begin.
  "$compiler" "$@" -w -isystem /dev -E -M -MF "$folder/reads" -v "$source" 2>&1 |
    sed -n '/^#include <\.\.\.>/,/^End of/s/^ /searches /p'
  sed 's/^/reads /' "$folder/reads"
  "$compiler" -fno-file-reproducible -### -c "$source" 2>&1 |
    sed -n 's/^ .*"-fno-file-reproducible".*/knows -fno-file-reproducible/p'
fi

# A node gets all headers from the other machine, so its own do not count.
unset CPATH C_INCLUDE_PATH CPLUS_INCLUDE_PATH
set -- "$@" -w -nostdinc
"$compiler" "$@" -dM -E "$source" -o "$folder/macros" || exit 0
tell macros "$(sort "$folder/macros" | cksum)"
"$compiler" "$@" -### -c "$source" -o "$object" 2>&1 | sed -n 's/^ /starts /p'
tell assembler "$("$compiler" "$@" -Wa,--version -c -x assembler /dev/null -o "$object")"
"$compiler" "$@" -g0 -c "$source" -o "$object" || exit 0
for file in "$folder"/made/*; do
  [ "$file" = "$object" ] || tell writes "${file##*/}"
done
tell sample "$(cksum <"$object")"
