<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="1" failures="0" errors="0" skipped="0" time="3.712">
  <testcase classname="squall" name="released/scenarios/since-0.1.3/programs.toml" time="3.712">
  </testcase>
</testsuite>
