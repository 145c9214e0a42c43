# shellcheck shell=sh
# Opens a pipe that holds one line at each descriptor that follows $1, says so, and ends with its stdin.
way=$1
shift
for fd do
  case $way in
    document) eval "exec $fd<<END
x
END";;
    process) eval "exec $fd< <(echo x)";;
  esac
done
wait; echo; read -r _
