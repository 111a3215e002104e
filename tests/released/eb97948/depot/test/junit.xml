<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="9" failures="5" errors="0" skipped="0" time="49.194">
  <testcase classname="squall" name="depot.toml: coverage" time="49.194">
    <system-out>5 failures and 3 warnings in 96 of 96 experiments and 30 seeds; 4 of 4 operations work
</system-out>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/write-lost: get/stage, after order" time="0.000">
    <failure type="workload/write-lost" message="`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders`) got status 201. depot1 was killed after the reply. That is still so 2h later.">`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders`) got status 201. depot1 was killed after the reply. That is still so 2h later.
1 run</failure>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/write-lost: get/stage, after pack" time="0.000">
    <failure type="workload/write-lost" message="`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders/96feffed/parcels`) got status 200. depot1 was killed after the reply. That is still so 2h later.">`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders/96feffed/parcels`) got status 200. depot1 was killed after the reply. That is still so 2h later.
1 run</failure>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/write-lost: get/stage, after pay" time="0.000">
    <failure type="workload/write-lost" message="`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders/96feffed/payment`) got status 200. depot1 was killed after the reply. That is still so 2h later.">`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders/96feffed/payment`) got status 200. depot1 was killed after the reply. That is still so 2h later.
1 run</failure>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/stuck: get/stage, after order" time="0.000">
    <failure type="workload/stuck" message="`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders`) got status 201. After the reply, depot1 lost its connection before `PUT /96feffed/stage/2` arrived. That is still so 2h later.">`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders`) got status 201. After the reply, depot1 lost its connection before `PUT /96feffed/stage/2` arrived. That is still so 2h later.
7 runs</failure>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/no-serial-order: get/parcels, after pack+pack" time="0.000">
    <failure type="workload/no-serial-order" message="`GET /orders/96feffed` has 1 in `/parcels`, but the nearest sequential run, A then B, has 2. A wrote `order-96feffed` between B's read and its write. A (`POST /orders/96feffed/parcels`) got status 200 and B (`POST /orders/96feffed/parcels`) got status 200.">`GET /orders/96feffed` has 1 in `/parcels`, but the nearest sequential run, A then B, has 2. A wrote `order-96feffed` between B's read and its write. A (`POST /orders/96feffed/parcels`) got status 200 and B (`POST /orders/96feffed/parcels`) got status 200.
3 runs</failure>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/partial-effect: get/stage, after pay" time="0.000">
    <system-out>`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders/96feffed/payment`) got no result. depot1 was killed after `PUT /96feffed/invoiced/1`.
1 run</system-out>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/partial-effect: get/paid, after pay" time="0.000">
    <system-out>`GET /orders/96feffed` has 1 in `/paid`, but the nearest sequential run, no request, has 0. A (`POST /orders/96feffed/payment`) got no result. depot1 got status 503 for `PUT /96feffed/invoiced/1`, which store1 never saw.
4 runs</system-out>
  </testcase>
  <testcase classname="squall" name="depot.toml: workload/partial-effect: get/stage, after pack" time="0.000">
    <system-out>`GET /orders/96feffed` has 1 in `/stage`, but the nearest sequential run, A alone, has 3. A (`POST /orders/96feffed/parcels`) got no result. depot1 was killed after `PUT /96feffed/parcels/1`.
2 runs</system-out>
  </testcase>
</testsuite>
