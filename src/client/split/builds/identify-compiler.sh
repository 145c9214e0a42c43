# shellcheck shell=sh
# Describes the compiler $1, or else the one of that name in the PATH, in five lines: the path of
# distccd, and the compiler's path, version, target and a sum of its built-in macros. These show the
# defaults that it was built with. An empty path means that the program is missing.
export LC_ALL=C
command -v distccd || echo
compiler=$(command -v "$1" || command -v "${1##*/}") || exit 0
version=$("$compiler" --version) && target=$("$compiler" -dumpmachine) &&
  macros=$("$compiler" -dM -E -x c /dev/null) || exit 0
printf '%s\n' "$compiler"
printf '%s\n' "$version" | sed -n 1p
printf '%s\n' "$target"
printf '%s\n' "$macros" | sort | cksum
