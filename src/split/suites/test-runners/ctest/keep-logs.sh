# shellcheck shell=sh disable=SC2154
# Runs a part of ctest's tests. All parts write the same logs, so each hands them over as results, and leaves the folder
# as it was. Other files there stay, since some projects have their tests write there.
mw_build=@build@
mw_logs=$mw_build/Testing/Temporary
mw_names='LastTest.log LastTestsFailed.log LastTestsDisabled.log CTestCostData.txt'
if [ ! -f "$mw_build/CTestTestfile.cmake" ] && [ ! -f "$mw_build/DartTestfile.txt" ]; then
  echo "it has no build in $mw_build" >"$mw/out/unfit"
  exit 1
fi
for mw_name in $mw_names; do
  [ ! -f "$mw_logs/$mw_name" ] || mv "$mw_logs/$mw_name" "$mw/$mw_name"
done
# By this file, ctest starts the longest tests first.
[ ! -f "$mw/CTestCostData.txt" ] || cp "$mw/CTestCostData.txt" "$mw_logs"
@ctest@
mw_code=$?
for mw_name in $mw_names; do
  [ ! -f "$mw_logs/$mw_name" ] || mv "$mw_logs/$mw_name" "$mw/out/$mw_name"
  [ ! -f "$mw/$mw_name" ] || mv "$mw/$mw_name" "$mw_logs/$mw_name"
done
exit $mw_code
