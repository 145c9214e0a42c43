# shellcheck shell=sh disable=SC2034,SC2043,SC2154
# Defines `mw_run UNIT...`, which runs the `run` line of [split] once. It adds to the part's report a line `unit ID` for
# each unit, a line `file BYTES PATH` and the content for each JUnit file that was written, and at last `exit CODE`.
mw_code=0
mw_has_reports=@hasReports@
mw_is_new_report() {
  [ -f "$1" ] && [ -n "$(find "$1" -newer "$mw/stamp")" ] && LC_ALL=C tr -d '\000' <"$1" | LC_ALL=C grep -qE '<test(suite|case)'
}
mw_run() {
  mw_unit=$1
  printf 'unit %s\n' "$@" >>"$mw/out/report"
  # The pause lets the disk's clock move on, so that a report is newer than the stamp however fast it is written.
  [ "$mw_has_reports" = false ] || { : >"$mw/stamp" && sleep 0.02; }
  (eval @line@)
  mw_exit=$?
  # Other files that fit the pattern are outdated, or are no reports, and stay as they are.
  for mw_file in @reports@; do
    mw_is_new_report "$mw_file" || continue
    printf 'file %d %s\n' "$(($(wc -c <"$mw_file")))" "$mw_file" && cat "$mw_file" && rm "$mw_file"
  done >>"$mw/out/report"
  echo "exit $mw_exit" >>"$mw/out/report"
  [ $mw_code != 0 ] || mw_code=$mw_exit
}
