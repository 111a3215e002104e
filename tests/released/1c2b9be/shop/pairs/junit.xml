<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="2" failures="2" errors="0" skipped="0" time="74.141">
  <testcase classname="squall" name="derived.toml: workload/no-serial-order: get/stock" time="74.141">
    <failure type="workload/no-serial-order" message="A (`POST /items/6c07213c/sell`) got status 200 and B (`POST /items/6c07213c/sell`) got status 200, and then `GET /items/6c07213c` has 9 in `/stock`. The nearest sequential run, A then B, has 8. Both were sent at once.">A (`POST /items/6c07213c/sell`) got status 200 and B (`POST /items/6c07213c/sell`) got status 200, and then `GET /items/6c07213c` has 9 in `/stock`. The nearest sequential run, A then B, has 8. Both were sent at once.
6 runs, such as seed 0</failure>
  </testcase>
  <testcase classname="squall" name="derived.toml: workload/write-lost: get/stock" time="0.000">
    <failure type="workload/write-lost" message="A (`POST /items`) got status 201, and then `GET /items/6c07213c` has 0 in `/stock`. The nearest sequential run, A alone, has 10. store1 was killed after the reply.">A (`POST /items`) got status 201, and then `GET /items/6c07213c` has 0 in `/stock`. The nearest sequential run, A alone, has 10. store1 was killed after the reply.
3 runs, such as seed 0</failure>
  </testcase>
</testsuite>
