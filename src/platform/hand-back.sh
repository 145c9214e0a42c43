# shellcheck shell=sh
# Runs with the rights of a container engine. $1 is a folder of the account's, and $2 one of the tasks below. Pairs of an
# owner and a path below that folder follow; an empty owner means the account. It prints the former owner of each path.
PATH=/usr/bin:/bin
cd -P "$1" || exit
top=$PWD task=$2 account=$(stat -c %u:%g .) || exit
shift 2

# A file with a second name keeps its owner, since that name may lie anywhere.
change() { find "$name" -xdev "$@" \( -type d -o -links 1 \) -execdir chown -h "$owner" {} +; }
path() { change -maxdepth 0; }
folders() { change -type d; }
of_root() { change ! -user 0 -prune -o; }

while [ $# -gt 0 ]; do
  owner=${1:-$account} whole=$top/$2 former=
  folder=${whole%/*} name=./${whole##*/}
  shift 2
  # The two paths differ if a link lies on the way.
  if cd -P "$folder" && [ "$PWD" = "$folder" ]; then former=$(stat -c %u:%g "$name") && "$task"; fi
  echo "$former"
done
