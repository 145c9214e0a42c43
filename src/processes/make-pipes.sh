# shellcheck shell=sh
# Opens a pipe with one line in it at each descriptor that follows $1, prints a newline, and waits for stdin to close.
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
